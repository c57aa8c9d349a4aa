// franz-go as a program of ../numbered-clients/numbered-clients.ts, which describes its arguments and its output. It always
// uses the client's default request timeout.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

const defaultPauseMs = 40

func numbered(role string, seeds []string, topic, partitionsOrGroup string) error {
	input, endInput := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		endInput()
	}()
	options := []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil))}
	if user, isSet := os.LookupEnv("NUMBERED_USER"); isSet {
		options = append(options, kgo.SASL(plain.Auth{User: user, Pass: os.Getenv("NUMBERED_PASSWORD")}.AsMechanism()))
	}
	if role == "read" {
		return readNumbers(input, append(options, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(partitionsOrGroup)))
	}
	partitions, err := strconv.Atoi(partitionsOrGroup)
	if err != nil {
		return err
	}
	return writeNumbers(input, append(options, kgo.DefaultProduceTopic(topic)), partitions)
}

func writeNumbers(input context.Context, options []kgo.Opt, partitions int) error {
	client, err := kgo.NewClient(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	// The first number is 0 if the variable is not set.
	first, _ := strconv.Atoi(os.Getenv("NUMBERED_FIRST"))
	pauseMs, err := strconv.Atoi(os.Getenv("NUMBERED_PAUSE_MS"))
	if err != nil {
		pauseMs = defaultPauseMs
	}
	sent := 0
	for ; input.Err() == nil; sent++ {
		number := first + sent
		record := kgo.KeyStringRecord(strconv.Itoa(number%partitions), strconv.Itoa(number))
		record.Partition = int32(number % partitions)
		client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			if err != nil {
				fmt.Println("FAIL", number, err)
			} else {
				fmt.Println("ACK", number, record.Partition, record.Offset, time.Now().UnixMilli())
			}
		})
		time.Sleep(time.Duration(pauseMs) * time.Millisecond)
	}
	if err := client.Flush(context.Background()); err != nil {
		return err
	}
	fmt.Println("END", sent)
	return nil
}

func readNumbers(input context.Context, options []kgo.Opt) error {
	client, err := kgo.NewClient(append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for input.Err() == nil {
		fetches := client.PollFetches(input)
		fetches.EachError(func(_ string, partition int32, err error) { fmt.Fprintln(os.Stderr, partition, err) })
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Println("READ", string(record.Value), record.Partition, record.Offset, time.Now().UnixMilli())
		})
	}
	return client.CommitUncommittedOffsets(context.Background())
}
