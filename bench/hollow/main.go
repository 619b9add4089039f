// Hollow nodes for benchmarks. They talk to the control plane as kubelets do, and run nothing.
//
//	hollow URL CA-FILE TOKEN-PREFIX
//
// Each line of standard input is a command, and is answered by a line of JSON with the counters.
//
//	call N   before any join: pods will call the API, each Nth on a connection of its own
//	join N   start N more nodes
//	look     only report
//	take     also report the latencies, then reset them and the last failure
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
)

const (
	joinsAtOnce = 16
	memoryLimit = 8 << 30
)

type counters struct {
	Watching int `json:"watching"` // watches that are open
	Started  int `json:"started"`  // pods
	Stopped  int `json:"stopped"`  // pods
	Lost     int `json:"lost"`     // times that a node saw itself as not ready
	Failed   int `json:"failed"`   // requests

	Failure string  `json:"failure"`
	P99     float64 `json:"p99"` // of lease renewals, in seconds
	Worst   float64 `json:"worst"`
}

type fleet struct {
	url, tokenPrefix string
	tls              *tls.Config
	connectEvery     int // 0: pods do not call the API

	lock     sync.Mutex
	counters counters
	renewals []float64
}

func (f *fleet) hasCallers() bool { return f.connectEvery > 0 }

func (f *fleet) note(change func(*counters)) {
	f.lock.Lock()
	defer f.lock.Unlock()
	change(&f.counters)
}

func (f *fleet) report(take bool) (now counters) {
	f.note(func(c *counters) {
		now = *c
		if !take {
			return
		}
		if n := len(f.renewals); n > 0 {
			slices.Sort(f.renewals)
			now.P99, now.Worst = f.renewals[n*99/100], f.renewals[n-1]
		}
		f.renewals, c.Failure = nil, ""
	})
	return now
}

func (f *fleet) join(first, n int) {
	seats := make(chan struct{}, joinsAtOnce)
	for number := first; number < first+n; number++ {
		seats <- struct{}{}
		go func() {
			newNode(f, number).start()
			<-seats
		}()
	}
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: hollow URL CA-FILE TOKEN-PREFIX")
	}
	// Collect only at the limit: a collection delays all nodes at once, unlike on real nodes.
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(memoryLimit)
	pem, err := os.ReadFile(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	f := &fleet{url: os.Args[1], tokenPrefix: os.Args[3],
		tls: &tls.Config{RootCAs: roots, CurvePreferences: []tls.CurveID{tls.X25519}}}
	nodes := 0
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var n int
		if _, err := fmt.Sscanf(input.Text(), "call %d", &n); err == nil {
			f.connectEvery = n
			// Such a run is long and judges no latency, so the nodes should cost little.
			runtime.GOMAXPROCS(1)
			debug.SetGCPercent(400)
		}
		if _, err := fmt.Sscanf(input.Text(), "join %d", &n); err == nil {
			go f.join(nodes, n)
			nodes += n
		}
		if err := json.NewEncoder(os.Stdout).Encode(f.report(input.Text() == "take")); err != nil {
			log.Fatal(err)
		}
	}
}
