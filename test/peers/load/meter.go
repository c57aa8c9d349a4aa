// The measurements of a run: records, bytes on the wire, this process's CPU time, and latencies.
package main

import (
	"math"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// report is the output of produce and consume. load.ts documents the fields.
type report struct {
	Records            int64              `json:"records"`
	Bytes              int64              `json:"bytes"`
	WireBytes          int64              `json:"wireBytes"`
	Seconds            float64            `json:"seconds"`
	MegabytesPerSecond float64            `json:"megabytesPerSecond"`
	CpuSeconds         float64            `json:"cpuSeconds"`
	LatencyMs          map[string]float64 `json:"latencyMs,omitempty"`
	Requests           *requestReport     `json:"requests,omitempty"`
}

type requestReport struct {
	Count        int64   `json:"count"`
	MeanMs       float64 `json:"meanMs"`
	MeanInFlight float64 `json:"meanInFlight"`
}

// A meter is a franz-go hook that counts the requests with one API key.
type meter struct {
	apiKey                                  int16
	records, wireBytes, requests, requestNs atomic.Int64
	startedAt                               time.Time
	cpuAtStart                              time.Duration
}

func (m *meter) OnBrokerE2E(_ kgo.BrokerMetadata, apiKey int16, request kgo.BrokerE2E) {
	if apiKey == m.apiKey {
		m.wireBytes.Add(int64(request.BytesWritten + request.BytesRead))
		m.requests.Add(1)
		m.requestNs.Add(int64(request.DurationE2E()))
	}
}

// start starts the clock, and a watchdog that fails the run if no record completes for the given time.
func (m *meter) start(stall time.Duration) {
	m.startedAt, m.cpuAtStart = time.Now(), cpuTime()
	go func() {
		for {
			before := m.records.Load()
			time.Sleep(stall)
			if m.records.Load() == before {
				fail("no progress for %v after %d records", stall, before)
			}
		}
	}()
}

func (m *meter) report() report {
	elapsed, records := time.Since(m.startedAt), m.records.Load()
	requests, requestNs := m.requests.Load(), float64(m.requestNs.Load())
	return report{
		Records:            records,
		Bytes:              records * recordBytes,
		WireBytes:          m.wireBytes.Load(),
		Seconds:            elapsed.Seconds(),
		MegabytesPerSecond: float64(records*recordBytes) / 1e6 / elapsed.Seconds(),
		CpuSeconds:         (cpuTime() - m.cpuAtStart).Seconds(),
		Requests:           &requestReport{requests, requestNs / 1e6 / float64(max(requests, 1)), requestNs / float64(elapsed)},
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// A histogram counts durations in buckets that grow by 1 %, from a microsecond to several hours.
type histogram [2400]atomic.Int64

const bucketsPerE = 100

func (h *histogram) add(duration time.Duration) {
	bucket := int(math.Log1p(float64(duration.Microseconds())) * bucketsPerE)
	h[min(bucket, len(h)-1)].Add(1)
}

func (h *histogram) percentilesMs(total int64) map[string]float64 {
	result := map[string]float64{}
	for name, share := range map[string]float64{"p50": 0.5, "p99": 0.99, "p999": 0.999, "max": 1} {
		bucket, rank := 0, int64(math.Ceil(share*float64(total)))
		for seen := h[0].Load(); seen < rank; seen += h[bucket].Load() {
			bucket++
		}
		result[name] = math.Round(math.Expm1(float64(bucket+1)/bucketsPerE)) / 1000
	}
	return result
}
