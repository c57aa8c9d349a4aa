// The consume command. It reads all partitions from offset 0, and verifies each record.
package main

import (
	"context"
	"errors"
	"flag"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type consumer struct {
	client   *kgo.Client
	meter    meter
	verifier verifier
	// positions has the next offset of each partition.
	positions []int64
}

func consumeCommand(flags *flag.FlagSet) func(*options) any {
	expected := flags.Int64("records", -1, "fail unless the topic has exactly this many records")
	follow := flags.Bool("follow", false, "read new records until SIGTERM, and then read to the end")
	group := flags.String("group", "", "read as the only member of this new group, until -records have arrived")
	partitionBytes := flags.Int("partition-bytes", 1<<20, "max.partition.fetch.bytes")
	return func(o *options) any {
		c := &consumer{meter: meter{apiKey: kmsg.Fetch.Int16()}, verifier: verifier{}}
		own := []kgo.Opt{kgo.FetchMaxPartitionBytes(int32(*partitionBytes)), kgo.WithHooks(&c.meter), kgo.WithPools(&pools{})}
		if *group == "" {
			c.client = o.connect(append(own, kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
		} else {
			c.client = o.connect(append(own, kgo.ConsumerGroup(*group))...)
		}
		ends := o.endOffsets(c.client)
		c.positions = make([]int64, len(ends))
		c.meter.start(o.stall)
		if *group == "" {
			starts := map[int32]kgo.Offset{}
			for partition := range ends {
				starts[int32(partition)] = kgo.NewOffset().At(0)
			}
			c.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{o.topic: starts})
		} else {
			defer c.client.Close()
			c.client.AddConsumeTopics(o.topic)
			for c.meter.records.Load() < *expected {
				c.poll(context.Background())
			}
		}
		if *follow {
			for o.stopped.Err() == nil {
				c.poll(o.stopped)
			}
			ends = o.endOffsets(c.client)
		}
		for partition, end := range ends {
			for c.positions[partition] < end {
				c.poll(context.Background())
			}
		}
		result := c.meter.report()
		if *expected >= 0 && result.Records != *expected {
			fail("the topic has %d records instead of %d", result.Records, *expected)
		}
		return result
	}
}

func (c *consumer) poll(ctx context.Context) {
	fetches := c.client.PollFetches(ctx)
	fetches.EachError(func(_ string, partition int32, err error) {
		if !errors.Is(err, context.Canceled) {
			fail("could not fetch partition %d: %v", partition, err)
		}
	})
	fetches.EachRecord(func(record *kgo.Record) {
		if err := c.verifier.verify(record.Partition, record.Key, record.Value); err != nil {
			fail("partition %d, offset %d: %v", record.Partition, record.Offset, err)
		}
		c.positions[record.Partition] = record.Offset + 1
		record.Recycle()
	})
	c.meter.records.Add(int64(fetches.NumRecords()))
}

// pools lets franz-go reuse the memory of decoded batches.
type pools struct {
	bytes   slicePool[byte]
	decoded slicePool[kmsg.Record]
	records slicePool[kgo.Record]
}

func (p *pools) GetDecompressBytes(compressed []byte, _ kgo.CompressionCodecType) []byte {
	return p.bytes.get(min(12*len(compressed), 1<<20))[:0]
}
func (p *pools) PutDecompressBytes(used []byte)  { p.bytes.Put(&used) }
func (p *pools) GetKRecords(n int) []kmsg.Record { return p.decoded.get(n) }
func (p *pools) PutKRecords(used []kmsg.Record)  { p.decoded.Put(&used) }
func (p *pools) GetRecords(n int) []kgo.Record   { return p.records.get(n) }
func (p *pools) PutRecords(used []kgo.Record)    { p.records.Put(&used) }

type slicePool[T any] struct{ sync.Pool }

func (p *slicePool[T]) get(length int) []T {
	if used, isFound := p.Get().(*[]T); isFound && cap(*used) >= length {
		return (*used)[:length]
	}
	return make([]T, length)
}
