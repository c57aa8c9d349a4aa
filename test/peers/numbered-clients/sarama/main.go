// sarama: `write BOOTSTRAP TOPIC PARTITIONS TIMEOUT_MS` or `read BOOTSTRAP TOPIC GROUP TIMEOUT_MS`.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

const (
	pause = 40 * time.Millisecond
	// The client's own are 3 and 100 ms: a record fails then before anybody has noticed that an agent is gone.
	retriesMax = 300
	// A consumer dials a lost agent four times before it asks another.
	dialTimeout = 500 * time.Millisecond
)

func main() {
	role, bootstrap, topic, last, timeout := os.Args[1], strings.Split(os.Args[2], ","), os.Args[3], os.Args[4], os.Args[5]
	sarama.Logger = log.New(os.Stderr, "", log.LstdFlags|log.Lmicroseconds)
	config := sarama.NewConfig()
	if milliseconds, err := strconv.Atoi(timeout); err == nil {
		limit := time.Duration(milliseconds) * time.Millisecond
		config.Net.DialTimeout, config.Net.ReadTimeout, config.Net.WriteTimeout = dialTimeout, limit, limit
		config.ApiVersionsRequest = false
	}
	if role == "write" {
		partitions, err := strconv.Atoi(last)
		exitOn(err)
		write(config, bootstrap, topic, partitions)
	} else {
		read(config, bootstrap, topic, last)
	}
}

func write(config *sarama.Config, bootstrap []string, topic string, partitions int) {
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Idempotent = true
	config.Producer.Retry.Max = retriesMax
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewAsyncProducer(bootstrap, config)
	exitOn(err)
	ending := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(ending)
	}()
	answered := make(chan struct{})
	go func() {
		for answer := range producer.Successes() {
			fmt.Println("ACK", answer.Metadata, answer.Partition, answer.Offset, time.Now().UnixMilli())
		}
		close(answered)
	}()
	go func() {
		for failure := range producer.Errors() {
			fmt.Println("FAIL", failure.Msg.Metadata, failure.Err)
		}
	}()
	sent := 0
	for ticks := time.NewTicker(pause); ; sent++ {
		select {
		case <-ending:
			producer.AsyncClose()
			<-answered
			fmt.Println("END", sent)
			return
		case <-ticks.C:
			value := sarama.StringEncoder(strconv.Itoa(sent))
			producer.Input() <- &sarama.ProducerMessage{
				Topic: topic, Partition: int32(sent % partitions), Value: value, Metadata: sent,
			}
		}
	}
}

type reader struct{}

func (reader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (reader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		fmt.Println("READ", string(record.Value), record.Partition, record.Offset, time.Now().UnixMilli())
		session.MarkMessage(record, "")
	}
	return nil
}

func read(config *sarama.Config, bootstrap []string, topic, name string) {
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup(bootstrap, name, config)
	exitOn(err)
	for {
		// It ends with each rebalance, and with each error.
		if err := group.Consume(context.Background(), []string{topic}, reader{}); err != nil {
			log.Println(err)
			time.Sleep(pause)
		}
	}
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
