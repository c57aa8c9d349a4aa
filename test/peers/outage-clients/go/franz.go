package main

import (
	"cmp"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const franzBackoff = 500 * time.Millisecond

type franzActor struct {
	client          *kgo.Client
	transactionalID string
	results         []chan error
}

func newFranzClient(bootstrap []string, options ...kgo.Opt) (*kgo.Client, error) {
	timestamp := func() string { return time.Now().Format("15:04:05.000 ") }
	return kgo.NewClient(append(options,
		kgo.SeedBrokers(bootstrap...),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, timestamp)),
		kgo.DialTimeout(dialTimeout),
		kgo.RequestTimeoutOverhead(1500*time.Millisecond),
		kgo.ProduceRequestTimeout(requestTimeout/2),
		kgo.FetchMaxWait(time.Second),
		kgo.MetadataMinAge(time.Second),
		kgo.MetadataMaxAge(2*time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return franzBackoff }),
		kgo.RequestRetries(200),
		kgo.RetryTimeout(time.Minute),
	)...)
}

func (a *franzActor) open(bootstrap []string, transactionalID string) (err error) {
	if a.client != nil {
		go a.client.Close()
	}
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if transactionalID != "" {
		options = append(options, kgo.TransactionalID(transactionalID), kgo.TransactionTimeout(time.Minute))
	}
	a.transactionalID, a.results = transactionalID, nil
	if a.client, err = newFranzClient(bootstrap, options...); err == nil {
		_, _, err = a.client.ProducerID(ctx)
	}
	return err
}

func (a *franzActor) write(topic string, partition int32, value []byte) {
	result := make(chan error, 1)
	a.results = append(a.results, result)
	a.client.Produce(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: value}, func(_ *kgo.Record, err error) { result <- err })
}

func (a *franzActor) flush() (err error) {
	for _, result := range a.results {
		err = cmp.Or(err, <-result)
	}
	a.results = nil
	return err
}

func (a *franzActor) begin() error { return a.client.BeginTransaction() }

// The library's own API commits only offsets that the same client has consumed, so this method builds the request.
// With transaction.version 2, the request also adds the group to the transaction.
func (a *franzActor) offset(group, topic string, partition int32, offset int64) (err error) {
	request := kmsg.NewPtrTxnOffsetCommitRequest()
	request.TransactionalID, request.Group = a.transactionalID, group
	if request.ProducerID, request.ProducerEpoch, err = a.client.ProducerID(ctx); err != nil {
		return err
	}
	partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: -1}}
	request.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: partitions}}
	for ; ; time.Sleep(franzBackoff) {
		response, err := request.RequestWith(ctx, a.client)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode); err != kerr.ConcurrentTransactions {
			return err
		}
	}
}

func (a *franzActor) end(shouldCommit bool) error {
	return a.client.EndTransaction(ctx, kgo.TransactionEndTry(shouldCommit))
}

func (*franzActor) consume(bootstrap []string, group string, topics []string, report onRecord) error {
	client, err := newFranzClient(bootstrap, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	for {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(topic string, partition int32, err error) { log.Println(topic, partition, err) })
		fetches.EachRecord(func(record *kgo.Record) { report(record.Topic, record.Partition, record.Offset, record.Value) })
	}
}
