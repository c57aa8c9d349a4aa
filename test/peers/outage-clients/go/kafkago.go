package main

import (
	"log"
	"net"
	"time"

	"github.com/segmentio/kafka-go"
)

// kafka-go's writer has neither idempotence nor transactions.
type kafkaGoActor struct {
	writer   *kafka.Writer
	messages []kafka.Message
}

func (a *kafkaGoActor) open(bootstrap []string, _ string) error {
	if a.writer != nil {
		_ = a.writer.Close()
		a.writer.Transport.(*kafka.Transport).CloseIdleConnections()
	}
	a.writer = &kafka.Writer{
		Addr:         kafka.TCP(bootstrap...),
		Balancer:     kafka.BalancerFunc(func(message kafka.Message, _ ...int) int { return message.WriterData.(int) }),
		RequiredAcks: kafka.RequireAll,
		BatchTimeout: 10 * time.Millisecond,
		MaxAttempts:  100,
		WriteTimeout: requestTimeout,
		ErrorLogger:  log.Default(),
		Transport: &kafka.Transport{
			Dial: (&net.Dialer{Timeout: dialTimeout}).DialContext,
			// This timeout also covers ApiVersions, to which a frozen agent never responds.
			DialTimeout: 1500 * time.Millisecond,
			MetadataTTL: 2 * time.Second,
		},
	}
	return nil
}

func (a *kafkaGoActor) write(topic string, partition int32, value []byte) {
	a.messages = append(a.messages, kafka.Message{Topic: topic, Value: value, WriterData: int(partition)})
}

func (a *kafkaGoActor) flush() error {
	messages := a.messages
	a.messages = nil
	return a.writer.WriteMessages(ctx, messages...)
}

func (*kafkaGoActor) consume(bootstrap []string, group string, topics []string, report onRecord) error {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:           bootstrap,
		GroupID:           group,
		GroupTopics:       topics,
		CommitInterval:    5 * time.Second,
		Dialer:            &kafka.Dialer{Timeout: dialTimeout},
		MaxWait:           2 * time.Second,
		JoinGroupBackoff:  time.Second,
		SessionTimeout:    6 * time.Second,
		HeartbeatInterval: time.Second,
		ErrorLogger:       log.Default(),
	})
	for {
		// The reader reports errors, but recovers from them by itself.
		if record, err := reader.ReadMessage(ctx); err != nil {
			log.Println(err)
		} else {
			report(record.Topic, int32(record.Partition), record.Offset, record.Value)
		}
	}
}
