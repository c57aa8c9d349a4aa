// The produce command. Its producers are idempotent, use acks=all, and retry without limit.
package main

import (
	"context"
	"flag"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A producer moves to the next partition after this many bytes, like franz-go's default partitioner, or after a batch
// if batches are smaller.
const stickyBytes = 64 << 10

var codecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

// production is what the producers of a run share.
type production struct {
	records                            int64
	duration, linger                   time.Duration
	rate                               float64
	clients, batchBytes, bufferedBytes int
	codec, payload                     string

	values    []value
	meter     meter
	latencies histogram
	ending    atomic.Bool
}

func produceCommand(flags *flag.FlagSet) func(*options) any {
	p := &production{meter: meter{apiKey: kmsg.Produce.Int16()}}
	flags.Int64Var(&p.records, "records", math.MaxInt64, "stop after this many records")
	flags.DurationVar(&p.duration, "duration", 0, "stop after this time (default: no limit)")
	flags.Float64Var(&p.rate, "rate", 0, "records per second of all clients together (default: no limit)")
	flags.IntVar(&p.clients, "clients", 1, "the number of producers, each with its own connections")
	flags.IntVar(&p.batchBytes, "batch-bytes", 1_000_000, "the maximum size of a batch before compression")
	flags.IntVar(&p.bufferedBytes, "buffered-bytes", 32<<20, "the unacknowledged bytes of all clients together")
	flags.DurationVar(&p.linger, "linger", 5*time.Millisecond, "how long a batch waits for more records")
	flags.StringVar(&p.codec, "codec", "none", "none, gzip, snappy, lz4 or zstd")
	flags.StringVar(&p.payload, "payload", "random", "random or json")
	return p.run
}

func (p *production) run(o *options) any {
	if _, isKnown := codecs[p.codec]; !isKnown {
		fail("-codec is %q: use none, gzip, snappy, lz4 or zstd", p.codec)
	}
	if p.clients < 1 || p.bufferedBytes < p.clients*recordBytes || p.batchBytes < 2*recordBytes {
		fail("-clients must be at least 1, -buffered-bytes at least 1024 for each client, and -batch-bytes at least 2048")
	}
	p.values = generateValues(p.payload)
	producers := make([]*producer, p.clients)
	for index := range producers {
		producers[index] = p.newProducer(o)
	}
	p.meter.start(o.stall)
	context.AfterFunc(o.stopped, func() { p.ending.Store(true) })
	if p.duration > 0 {
		time.AfterFunc(p.duration, func() { p.ending.Store(true) })
	}
	var running sync.WaitGroup
	for index, each := range producers {
		running.Go(func() { each.produce(int64(index)) })
	}
	running.Wait()
	result := p.meter.report()
	result.LatencyMs = p.latencies.percentilesMs(result.Records)
	return result
}

type producer struct {
	*production
	client *kgo.Client
	id     uint32
	// sequences has the next sequence number for each partition.
	sequences []uint64
	// free holds the slots that are not in flight. Its capacity limits the buffered bytes.
	free chan *slot
}

// A slot is reused for one record after another, so that producing allocates nothing.
type slot struct {
	record kgo.Record
	key    [keyBytes]byte
	dueAt  time.Time
	onDone func(*kgo.Record, error)
}

func (p *production) newProducer(o *options) *producer {
	slots := make([]slot, p.bufferedBytes/p.clients/recordBytes)
	client := o.connect(
		kgo.DefaultProduceTopic(o.topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(int32(p.batchBytes)),
		kgo.ProducerBatchCompression(codecs[p.codec]),
		kgo.ProducerLinger(p.linger),
		kgo.MaxBufferedRecords(2*len(slots)),
		kgo.UnknownTopicRetries(-1),
		kgo.StopProducerOnDataLossDetected(),
		kgo.WithHooks(&p.meter),
	)
	free := make(chan *slot, len(slots))
	for index := range slots {
		own := &slots[index]
		own.onDone = func(record *kgo.Record, err error) {
			if err != nil {
				fail("a record for partition %d failed: %v", record.Partition, err)
			}
			p.latencies.add(time.Since(own.dueAt))
			p.meter.records.Add(1)
			free <- own
		}
		free <- own
	}
	partitions := len(o.endOffsets(client))
	_, _, err := client.ProducerID(o.stopped)
	check(err)
	return &producer{p, client, rand.Uint32(), make([]uint64, partitions), free}
}

// produce sends this producer's share of the records, and waits until all are acknowledged.
func (p *producer) produce(index int64) {
	clients := int64(p.clients)
	stickyRecords := int64(min(stickyBytes, p.batchBytes) / recordBytes)
	for sent := int64(0); sent*clients+index < p.records && !p.ending.Load(); sent++ {
		own := <-p.free
		own.dueAt = p.waitUntilDue(sent*clients + index)
		partition := (sent/stickyRecords + index) % int64(len(p.sequences))
		value := p.values[sent%valueCount]
		writeKey(own.key[:], stream{p.id, uint32(partition)}, p.sequences[partition], value)
		p.sequences[partition]++
		own.record = kgo.Record{Key: own.key[:], Value: value.bytes, Partition: int32(partition), Timestamp: own.dueAt}
		p.client.Produce(context.Background(), &own.record, own.onDone)
	}
	check(p.client.Flush(context.Background()))
}

// waitUntilDue returns the time from which a record's latency counts. At a fixed rate this is the scheduled time, so
// that a stalled broker cannot hide its stall by blocking the producer.
func (p *production) waitUntilDue(number int64) time.Time {
	if p.rate <= 0 {
		return time.Now()
	}
	dueAt := p.meter.startedAt.Add(time.Duration(float64(number) / p.rate * float64(time.Second)))
	if early := time.Until(dueAt); early > 0 {
		time.Sleep(max(early, time.Millisecond))
	}
	return dueAt
}
