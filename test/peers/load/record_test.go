package main

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestVerifier(t *testing.T) {
	type record struct {
		producer, partition uint32
		sequence            uint64
		// flipAt is the position of a corrupted byte in the key and value, or 0 if the record is intact.
		flipAt int
	}
	cases := map[string]struct {
		records []record
		problem string
	}{
		"interleaved producers": {[]record{{1, 0, 0, 0}, {2, 0, 0, 0}, {1, 0, 1, 0}}, ""},
		"a lost first record":   {[]record{{1, 0, 1, 0}}, "lost"},
		"a gap":                 {[]record{{1, 0, 0, 0}, {1, 0, 2, 0}}, "lost"},
		"a duplicate":           {[]record{{1, 0, 0, 0}, {1, 0, 0, 0}}, "duplicated"},
		"another partition":     {[]record{{1, 1, 0, 0}}, "misplaced"},
		"a corrupted key":       {[]record{{1, 0, 0, 1}}, "corrupted"},
		"a corrupted value":     {[]record{{1, 0, 0, recordBytes - 1}}, "corrupted"},
	}
	v := generateValues("random")[0]
	for name, each := range cases {
		next, problem := verifier{}, ""
		for _, r := range each.records {
			bytes := append(make([]byte, keyBytes), v.bytes...)
			writeKey(bytes, stream{r.producer, r.partition}, r.sequence, v)
			if r.flipAt > 0 {
				bytes[r.flipAt] ^= 1
			}
			if err := next.verify(0, bytes[:keyBytes], bytes[keyBytes:]); err != nil {
				problem = err.Error()
			}
		}
		if !strings.HasPrefix(problem, each.problem) || (problem == "") != (each.problem == "") {
			t.Errorf("%s: expected %q, but got %q", name, each.problem, problem)
		}
	}
}

func TestOrdersAreValidJsonOfTheValueSize(t *testing.T) {
	for _, v := range generateValues("json") {
		if len(v.bytes) != valueBytes || !json.Valid(v.bytes) {
			t.Fatalf("invalid value of %d bytes: %s", len(v.bytes), v.bytes)
		}
	}
}
