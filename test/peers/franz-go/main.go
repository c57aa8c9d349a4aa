// franz-go as a peer of the system tests.
//
//	franz-go consume BOOTSTRAP TOPIC               every record up to the present end, as frames on standard output
//	franz-go scenario NAME PREFIX BOOTSTRAP...     one of scenarios.go; says nothing when all is well, but for compaction.go
//	franz-go secured CA_FILE USER                  see secured.go
//	franz-go copy-loop BOOTSTRAP INPUT OUTPUT ID   see copy-loop.go
//	franz-go write|read BOOTSTRAP TOPIC ...        see numbered.go
//
// The frames are those of record-frames.ts.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const deadline = 2 * time.Minute

func main() {
	if len(os.Args) < 4 {
		fail(fmt.Errorf("usage: franz-go consume BOOTSTRAP TOPIC | scenario NAME PREFIX BOOTSTRAP... | secured CA_FILE USER | copy-loop BOOTSTRAP INPUT OUTPUT ID | write|read BOOTSTRAP TOPIC PARTITIONS|GROUP default"))
	}
	if os.Args[1] == "secured" {
		secured(os.Args[2], os.Args[3])
		return
	}
	if (os.Args[1] == "write" || os.Args[1] == "read") && len(os.Args) == 6 {
		fail(numbered(os.Args[1], strings.Split(os.Args[2], ","), os.Args[3], os.Args[4]))
		return
	}
	if os.Args[1] == "copy-loop" && len(os.Args) == 6 {
		fail(copyLoop(strings.Split(os.Args[2], ","), os.Args[3], os.Args[4], os.Args[5]))
	}
	allowed := deadline
	if os.Args[1] == "scenario" && os.Args[2] == "compaction" {
		allowed = compactionDeadline
	}
	ctx, cancel := context.WithTimeout(context.Background(), allowed)
	defer cancel()
	if os.Args[1] == "scenario" {
		run, isKnown := scenarios[os.Args[2]]
		if !isKnown || len(os.Args) < 5 {
			fail(fmt.Errorf("no scenario %q, or no address", os.Args[2]))
		}
		fail(run(ctx, &bench{prefix: os.Args[3], seeds: os.Args[4:]}))
		return
	}
	seeds, topic := strings.Split(os.Args[2], ","), os.Args[3]
	switch os.Args[1] {
	case "consume":
		fail(consume(ctx, seeds, topic))
	default:
		fail(fmt.Errorf("no command %q", os.Args[1]))
	}
}

func consume(ctx context.Context, seeds []string, topic string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...))
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err != nil {
		return err
	}
	if ends.Error() != nil {
		return ends.Error()
	}
	left := map[int32]int64{}
	from := map[int32]kgo.Offset{}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			left[end.Partition] = end.Offset
			from[end.Partition] = kgo.NewOffset().At(0)
		}
	})
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: from})
	out := bufio.NewWriterSize(os.Stdout, 1<<20)
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if errs := fetches.Errors(); len(errs) > 0 {
			return fmt.Errorf("partition %d: %w", errs[0].Partition, errs[0].Err)
		}
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Fprintf(out, "%d %d %d %d\n", record.Partition, record.Offset, len(record.Key), len(record.Value))
			out.Write(record.Key)
			out.Write(record.Value)
			out.WriteByte('\n')
			if record.Offset+1 >= left[record.Partition] {
				delete(left, record.Partition)
			}
		})
	}
	return out.Flush()
}

func fail(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
