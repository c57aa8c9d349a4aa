// A franz-go load generator that uses little CPU time and verifies every record that it reads.
//
//	load create  -brokers HOST:PORT -topic T -partitions 12
//	load produce -brokers HOST:PORT -topic T -records 300000 -payload json -codec zstd
//	load consume -brokers HOST:PORT -topic T -records 300000
//	load delete  -brokers HOST:PORT -topic T
//
// Each command prints one line of JSON when it succeeds. It exits with 1 if a record fails, if verification fails, or if
// it makes no progress for -stall. SIGTERM makes a command finish its work and report. `load COMMAND -h` lists the flags.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// options has the flags that all commands accept.
type options struct {
	brokers, topic, caFile string
	stall                  time.Duration
	// stopped is cancelled by SIGTERM and SIGINT.
	stopped context.Context
}

// A command declares its own flags, and returns the function that runs after the flags have been parsed.
type command func(*flag.FlagSet) func(*options) any

var commands = map[string]command{
	"create":  createCommand,
	"delete":  deleteCommand,
	"produce": produceCommand,
	"consume": consumeCommand,
}

func main() {
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		fail("usage: load create|produce|consume|delete -brokers HOST:PORT,... -topic NAME [FLAG...]")
	}
	var common options
	flags := flag.NewFlagSet(os.Args[1], flag.ExitOnError)
	flags.StringVar(&common.brokers, "brokers", "", "bootstrap addresses, separated by commas (required)")
	flags.StringVar(&common.topic, "topic", "", "the topic (required)")
	flags.StringVar(&common.caFile, "ca-file", "", "connect with TLS, and trust the CA in this PEM file")
	flags.DurationVar(&common.stall, "stall", time.Minute, "fail after this time without progress")
	run := commands[os.Args[1]](flags)
	check(flags.Parse(os.Args[2:]))
	if common.brokers == "" || common.topic == "" {
		fail("-brokers and -topic are required")
	}
	stopped, release := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer release()
	common.stopped = stopped
	check(json.NewEncoder(os.Stdout).Encode(run(&common)))
}

func (o *options) connect(own ...kgo.Opt) *kgo.Client {
	all := append([]kgo.Opt{
		kgo.SeedBrokers(strings.Split(o.brokers, ",")...),
		kgo.DisableClientMetrics(),
		// By default, the client gives up if a fault closes a new connection before its first response.
		kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}, own...)
	if o.caFile != "" {
		pem, err := os.ReadFile(o.caFile)
		check(err)
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(pem) {
			fail("-ca-file %s contains no certificate", o.caFile)
		}
		all = append(all, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}))
	}
	client, err := kgo.NewClient(all...)
	check(err)
	return client
}

// endOffsets returns the end offset of each partition. It waits until every partition has a leader that responds.
func (o *options) endOffsets(client *kgo.Client) []int64 {
	ctx, cancel := context.WithTimeout(context.Background(), o.stall)
	defer cancel()
	for {
		listed, err := kadm.NewClient(client).ListEndOffsets(ctx, o.topic)
		if err == nil {
			err = listed.Error()
		}
		if err == nil && len(listed[o.topic]) > 0 {
			ends := make([]int64, len(listed[o.topic]))
			listed.Each(func(each kadm.ListedOffset) { ends[each.Partition] = each.Offset })
			return ends
		}
		if ctx.Err() != nil {
			fail("could not list the offsets of %s: %v", o.topic, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func createCommand(flags *flag.FlagSet) func(*options) any {
	partitions := flags.Int("partitions", 1, "the number of partitions")
	replicas := flags.Int("replicas", -1, "the replication factor, or -1 for the broker's default")
	retention := flags.Duration("retention", 0, "the topic's retention.ms (default: the broker's)")
	return func(o *options) any {
		client := o.connect()
		configs := map[string]*string{}
		if *retention > 0 {
			configs["retention.ms"] = kadm.StringPtr(fmt.Sprint(retention.Milliseconds()))
		}
		_, err := kadm.NewClient(client).CreateTopic(o.stopped, int32(*partitions), int16(*replicas), configs, o.topic)
		check(err)
		return map[string]int{"partitions": len(o.endOffsets(client))}
	}
}

func deleteCommand(*flag.FlagSet) func(*options) any {
	return func(o *options) any {
		_, err := kadm.NewClient(o.connect()).DeleteTopic(o.stopped, o.topic)
		check(err)
		return struct{}{}
	}
}

func check(err error) {
	if err != nil {
		fail("%v", err)
	}
}

func fail(format string, values ...any) {
	fmt.Fprintf(os.Stderr, "load: "+format+"\n", values...)
	os.Exit(1)
}
