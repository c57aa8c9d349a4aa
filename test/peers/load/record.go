// The contents of records, and their verification.
//
// A record has 1 KiB: a key of 20 bytes, and a value. All values are generated before the measurement starts, so
// producing a record only fills in its key:
//
//	producer (4 bytes) | partition (4) | sequence (8) | CRC-32C of the value and of the three fields (4)
//
// Each producer numbers its records from 0 in each partition.
package main

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
)

const (
	recordBytes = 1024
	keyBytes    = 20
	checksumAt  = 16
	valueBytes  = recordBytes - keyBytes
	// The values repeat after this many records, which is more than a batch holds. Being prime, the number does not
	// align with the rotation through the partitions.
	valueCount = 4099
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type value struct {
	bytes    []byte
	checksum uint32
}

// A stream is the records of one producer in one partition.
type stream struct{ producer, partition uint32 }

func writeKey(key []byte, of stream, sequence uint64, v value) {
	binary.BigEndian.PutUint32(key, of.producer)
	binary.BigEndian.PutUint32(key[4:], of.partition)
	binary.BigEndian.PutUint64(key[8:], sequence)
	binary.BigEndian.PutUint32(key[checksumAt:], crc32.Update(v.checksum, castagnoli, key[:checksumAt]))
}

// A verifier holds the sequence number that it expects next in each stream.
type verifier map[stream]uint64

func (next verifier) verify(partition int32, key, value []byte) error {
	if len(key) != keyBytes || len(value) != valueBytes {
		return fmt.Errorf("corrupted: the key has %d bytes and the value has %d", len(key), len(value))
	}
	checksum := crc32.Update(crc32.Checksum(value, castagnoli), castagnoli, key[:checksumAt])
	if checksum != binary.BigEndian.Uint32(key[checksumAt:]) {
		return fmt.Errorf("corrupted: the checksum does not match")
	}
	of := stream{binary.BigEndian.Uint32(key), binary.BigEndian.Uint32(key[4:])}
	switch sequence, expected := binary.BigEndian.Uint64(key[8:]), next[of]; {
	case of.partition != uint32(partition):
		return fmt.Errorf("misplaced: the record was produced to partition %d", of.partition)
	case sequence < expected:
		return fmt.Errorf("duplicated: producer %08x has sequence %d instead of %d", of.producer, sequence, expected)
	case sequence > expected:
		return fmt.Errorf("lost or reordered: producer %08x has sequence %d instead of %d", of.producer, sequence, expected)
	default:
		next[of] = expected + 1
		return nil
	}
}

// generateValues returns the same values in every run.
func generateValues(payload string) []value {
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	values := make([]value, valueCount)
	for index := range values {
		var bytes []byte
		switch payload {
		case "random":
			bytes = make([]byte, valueBytes)
			source.Read(bytes)
		case "json":
			bytes = generateOrder(random, index)
		default:
			fail("-payload is %q: use random or json", payload)
		}
		values[index] = value{bytes, crc32.Checksum(bytes, castagnoli)}
	}
	return values
}

// generateOrder returns a JSON event with the usual mix of fixed field names, enumerations, numbers and unique ids.
func generateOrder(random *rand.Rand, index int) []byte {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	token := func(words int) string {
		var bytes []byte
		for range words {
			bytes = binary.BigEndian.AppendUint64(bytes, random.Uint64())
		}
		return base64.RawURLEncoding.EncodeToString(bytes)
	}
	text := fmt.Appendf(nil, `{"eventId":"%s","signature":"%s","type":"order.%s","schemaVersion":3,"occurredAt":"2025-03-14T09:26:%02d.%03dZ",`+
		`"source":{"service":"checkout","environment":"production","region":"%s"},`+
		`"customer":{"id":%d,"tier":"%s","locale":"%s","marketingConsent":%t},`+
		`"payment":{"method":"%s","currency":"USD","status":"authorized"},`+
		`"shipping":{"carrier":"%s","service":"standard","signatureRequired":false},"items":[`,
		token(2), token(6), pick("created", "paid", "shipped", "delivered"), index/100%60, index%100*10,
		pick("us-east-1", "us-west-2", "eu-west-1"), random.IntN(1_000_000), pick("free", "plus", "business"),
		pick("en-US", "de-DE", "fr-FR", "ja-JP"), random.IntN(2) == 0, pick("card", "invoice", "wallet"), pick("ups", "dhl", "fedex"))
	for {
		product := random.IntN(200)
		item := fmt.Appendf(nil, `{"sku":"SKU-%05d","category":"%s","unitPriceCents":%d,"taxIncluded":true,"giftWrap":false,"quantity":%d},`,
			product*487, []string{"books", "garden", "kitchen", "electronics", "toys"}[product%5], 199+product*50, 1+random.IntN(3))
		if len(text)+len(item) >= valueBytes {
			break
		}
		text = append(text, item...)
	}
	text = append(text[:len(text)-1], "]}"...)
	return fmt.Appendf(text, "%*s", valueBytes-len(text), "")
}
