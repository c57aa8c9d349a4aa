// sarama with its default settings (see ../untuned-clients.ts). In its only workload, `senders`, 100 goroutines share a
// SyncProducer, as the request handlers of a web service do.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

const (
	senders     = 100
	recordBytes = 1000
)

func main() {
	bootstrap, topic := strings.Split(os.Args[2], ","), os.Args[3]
	duration, recordsMax := time.Duration(parse(os.Args[4]))*time.Second, parse(os.Args[5])
	producer, err := sarama.NewSyncProducer(bootstrap, nil)
	exitOn(err)
	started := time.Now()
	nowMs := func() float64 { return time.Since(started).Seconds() * 1000 }
	var sent atomic.Int64
	var running sync.WaitGroup
	timings := make([]strings.Builder, senders)
	for sender := range timings {
		running.Go(func() {
			for time.Since(started) < duration {
				number := sent.Add(1) - 1
				if number >= recordsMax {
					return
				}
				sentMs := nowMs()
				_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: valueOf(number)})
				exitOn(err)
				fmt.Fprintf(&timings[sender], "%.3f %.3f\n", sentMs, nowMs())
			}
		})
	}
	running.Wait()
	exitOn(producer.Close())
	for sender := range timings {
		fmt.Print(timings[sender].String())
	}
}

func valueOf(number int64) sarama.StringEncoder {
	digits := strconv.FormatInt(number, 10)
	return sarama.StringEncoder(digits + strings.Repeat("x", recordBytes-len(digits)))
}

func parse(text string) int64 {
	number, err := strconv.ParseInt(text, 10, 64)
	exitOn(err)
	return number
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
