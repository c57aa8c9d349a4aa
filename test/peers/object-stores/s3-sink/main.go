// An HTTPS server with the S3 operations that agents use, for benchmarks. It keeps objects in memory.
//
//	s3-sink PEM_FILE DELAY
//
// The file has the server's certificate and key. The server listens on loopback and prints its URL. Every bucket exists.
// The server verifies the CRC-32C of each PUT, but unlike s3-fake.ts it checks no signatures and injects no faults,
// because it must leave the machine's CPU to the agent. `GET /` returns the counters as JSON.
// Each request to a bucket waits for DELAY, such as 30ms. Unless DELAY is 0, each PUT is also limited to 80 MB/s.
package main

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	checksumHeader        = "X-Amz-Checksum-Crc32c"
	objectBytesMax        = 1 << 30
	pieceBytes            = 256 << 10
	delayedBytesPerSecond = 80_000_000
	// Near this limit, Go collects deleted objects early instead of letting its heap double.
	memoryBytesMax = 10 << 30
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type object struct {
	body     []byte
	checksum string
}

type sink struct {
	sync.Mutex
	delay    time.Duration
	buckets  map[string]map[string]*object
	counters struct {
		Puts     int64 `json:"puts"`
		PutBytes int64 `json:"putBytes"`
		Gets     int64 `json:"gets"`
		GetBytes int64 `json:"getBytes"`

		StoredBytes int64 `json:"storedBytes"`
	}
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: s3-sink PEM_FILE DELAY")
	}
	delay, err := time.ParseDuration(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	debug.SetMemoryLimit(memoryBytesMax)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("https://%s\n", listener.Addr())
	// Like S3, the server does not offer HTTP/2.
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	server := http.Server{Handler: &sink{delay: delay, buckets: map[string]map[string]*object{}}, Protocols: &protocols}
	log.Fatal(server.ServeTLS(listener, os.Args[1], os.Args[1]))
}

func (s *sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	bucket, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	if bucket != "" {
		time.Sleep(s.delay)
	}
	switch {
	case r.Method == http.MethodGet && bucket == "":
		s.Lock()
		defer s.Unlock()
		s.counters.StoredBytes = s.storedBytes()
		json.NewEncoder(w).Encode(s.counters)
	case r.Method == http.MethodGet && key == "":
		s.list(w, r, bucket)
	case r.Method == http.MethodGet:
		s.get(w, r, bucket, key)
	case r.Method == http.MethodPut && r.ContentLength >= 0 && r.ContentLength <= objectBytesMax:
		s.put(w, r, bucket, key)
	case r.Method == http.MethodPost && r.URL.Query().Has("delete"):
		s.delete(w, r, bucket)
	default:
		reject(w, http.StatusNotImplemented, "NotImplemented")
	}
}

// storedBytes counts the copies of a segment once, because they share their memory.
func (s *sink) storedBytes() (total int64) {
	counted := map[*object]bool{}
	for _, objects := range s.buckets {
		for _, each := range objects {
			if !counted[each] {
				counted[each] = true
				total += int64(len(each.body))
			}
		}
	}
	return total
}

func (s *sink) put(w http.ResponseWriter, r *http.Request, bucket, key string) {
	body := make([]byte, r.ContentLength)
	if err := s.receive(r.Body, body); err != nil {
		reject(w, http.StatusBadRequest, "IncompleteBody")
		return
	}
	checksum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.Checksum(body, castagnoli)))
	if checksum != r.Header.Get(checksumHeader) {
		reject(w, http.StatusBadRequest, "BadDigest")
		return
	}
	s.Lock()
	defer s.Unlock()
	if s.buckets[bucket][key] != nil && r.Header.Get("If-None-Match") == "*" {
		reject(w, http.StatusPreconditionFailed, "PreconditionFailed")
		return
	}
	stored := &object{body, checksum}
	// The copies of a segment share their memory.
	for _, objects := range s.buckets {
		if other := objects[key]; other != nil && other.checksum == checksum && len(other.body) == len(body) {
			stored = other
		}
	}
	if s.buckets[bucket] == nil {
		s.buckets[bucket] = map[string]*object{}
	}
	s.buckets[bucket][key] = stored
	s.counters.Puts++
	s.counters.PutBytes += r.ContentLength
	w.Header().Set(checksumHeader, checksum)
}

// receive fills the body. With a delay, it reads at about the rate of one connection to S3. The server would otherwise
// occupy all cores of a small machine during a large PUT, and delay its other requests.
func (s *sink) receive(from io.Reader, body []byte) error {
	startedAt := time.Now()
	for at := 0; at < len(body); at += pieceBytes {
		if s.delay > 0 {
			time.Sleep(time.Until(startedAt.Add(time.Duration(at) * time.Second / delayedBytesPerSecond)))
		}
		if _, err := io.ReadFull(from, body[at:min(at+pieceBytes, len(body))]); err != nil {
			return err
		}
	}
	return nil
}

func (s *sink) get(w http.ResponseWriter, r *http.Request, bucket, key string) {
	s.Lock()
	found := s.buckets[bucket][key]
	s.Unlock()
	if found == nil {
		reject(w, http.StatusNotFound, "NoSuchKey")
		return
	}
	if r.Header.Get("Range") == "" {
		w.Header().Set(checksumHeader, found.checksum)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(found.body))
	sent, _ := strconv.ParseInt(w.Header().Get("Content-Length"), 10, 64)
	s.Lock()
	defer s.Unlock()
	s.counters.Gets++
	s.counters.GetBytes += sent
}

func (s *sink) list(w http.ResponseWriter, r *http.Request, bucket string) {
	type entry struct {
		Key  string
		Size int
	}
	var result struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		IsTruncated           bool
		NextContinuationToken string `xml:",omitempty"`
		Contents              []entry
	}
	query := r.URL.Query()
	after := max(query.Get("start-after"), query.Get("continuation-token"))
	s.Lock()
	for key, each := range s.buckets[bucket] {
		if key > after && strings.HasPrefix(key, query.Get("prefix")) {
			result.Contents = append(result.Contents, entry{key, len(each.body)})
		}
	}
	s.Unlock()
	slices.SortFunc(result.Contents, func(a, b entry) int { return strings.Compare(a.Key, b.Key) })
	if limit, _ := strconv.Atoi(query.Get("max-keys")); limit > 0 && len(result.Contents) > limit {
		result.Contents = result.Contents[:limit]
		result.IsTruncated, result.NextContinuationToken = true, result.Contents[limit-1].Key
	}
	xml.NewEncoder(w).Encode(result)
}

func (s *sink) delete(w http.ResponseWriter, r *http.Request, bucket string) {
	var request struct {
		Keys []string `xml:"Object>Key"`
	}
	if xml.NewDecoder(r.Body).Decode(&request) != nil {
		reject(w, http.StatusBadRequest, "MalformedXML")
		return
	}
	s.Lock()
	defer s.Unlock()
	for _, key := range request.Keys {
		delete(s.buckets[bucket], key)
	}
	io.WriteString(w, "<DeleteResult></DeleteResult>")
}

func reject(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, http.StatusText(status))
}
