// Command goclient runs one load of bench/wide with etcd's unchanged Go client, and checks every
// reply. Its only argument is the settings as JSON.
//
// After its preparation and warm-up, it prints "ready" and waits for a line of input. It then runs
// the load, prints "done", and waits for another line. The caller reads the CPU clocks in these two
// pauses. At last it checks the store, cleans up, and prints its result as JSON.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"time"
)

// patience is the time that all calls together may take beyond the length of the load.
const patience = 2 * time.Minute

type settings struct {
	Load        string
	Endpoints   []string // the connections take them in turn
	Watched     []string // the same for the connections of watchers
	Keys        string   // the folder with the certificates; empty: no TLS
	Clients     int      // calls in flight
	Connections int
	Watchers    int
	Rate        float64 // calls a second; 0: as many as the clients can make
	Size        int     // of the average value
	Count       int     // of keys or leases; each load says what it counts
	Seed        uint64
	Prefix      string // of the keys that this load writes
	WarmUp      float64
	Seconds     float64
	Data        dataset
}

type result struct {
	Operations int64   `json:"operations"`
	Seconds    float64 `json:"seconds"`
	Failed     int64   `json:"failed"`
	Error      string  `json:"error"` // the first one
	BytesPut   int64   `json:"bytes_put"`
	DelayP99   float64 `json:"delay_p99_ms"`
	Data       dataset `json:"data"`
}

// A phase runs a load for about that long, and returns when nothing is in flight any more.
type phase func(length time.Duration)

// Each function prepares its load. To add one, give it a row in bench/workloads/rows.py too.
var loads = map[string]func(*bench) phase{
	"fill":             fill,
	"get":              get,
	"get-serializable": getSerializable,
	"get-large":        getLarge,
	"list":             list,
	"list-old":         listOld,
	"list-keys":        listKeys,
	"list-sorted":      listSorted,
	"page":             page,
	"count":            count,
	"range-stream":     rangeStream,
	"hash-kv":          hashKV,
	"put":              put,
	"txn":              txn,
	"delete":           putAndDelete,
	"queue":            queue,
	"updates":          updatesWithCompactions,
	"events":           events,
	"catch-up":         catchUp,
	"catch-up-prev-kv": catchUpWithPrevKV,
	"watch-create":     createWatches,
	"grant":            grant,
	"renew":            renew,
	"renew-stream":     renewOnStream,
	"lookup":           lookUp,
	"expire":           expire,
	"lock":             lock,
	"elect":            elect,
	"gateway-get":      gatewayGet,
	"gateway-list":     gatewayList,
	"gateway-put":      gatewayPut,
	"get-token":        getWithToken,
	"login":            logIn,
	"connect":          connectAndGet,
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second))
}

// p99 sorts the delays, and returns 0 if there are none.
func p99(delays []time.Duration) time.Duration {
	if len(delays) == 0 {
		return 0
	}
	slices.Sort(delays)
	return delays[(len(delays)*99+99)/100-1]
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: goclient SETTINGS")
	}
	b := &bench{}
	check(json.Unmarshal([]byte(os.Args[1]), &b.settings))
	if loads[b.Load] == nil {
		log.Fatalf("no such load: %q", b.Load)
	}
	input := bufio.NewReader(os.Stdin)
	pause := func(word string) {
		fmt.Println(word)
		must(input.ReadString('\n'))
	}
	var cancel context.CancelFunc
	b.ctx, cancel = context.WithTimeout(context.Background(), patience+duration(b.WarmUp+b.Seconds))
	defer cancel()
	b.connect()
	run := loads[b.Load](b)
	if b.WarmUp > 0 {
		run(duration(b.WarmUp))
	}
	b.forgetAllButFailures()

	pause("ready")
	began := time.Now()
	run(duration(b.Seconds))
	seconds := time.Since(began).Seconds()
	pause("done")

	for _, step := range b.lastSteps {
		b.note(0, step())
	}
	b.mutex.Lock()
	defer b.mutex.Unlock()
	check(json.NewEncoder(os.Stdout).Encode(result{
		Operations: b.operations.Load(),
		Seconds:    seconds,
		Failed:     b.failed,
		Error:      b.firstError,
		BytesPut:   b.bytesPut.Load(),
		DelayP99:   1000 * p99(b.delays).Seconds(),
		Data:       b.Data,
	}))
}
