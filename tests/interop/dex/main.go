// Command dex serves the OpenID provider Dex with one client and Dex's own mock user.
//
// Each line of its input is a duration. It starts Dex again with a clock that is so much further
// ahead, which rotates the keys if that is due, and prints an empty line. It ends with its input.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/dexidp/dex/server"
	"github.com/dexidp/dex/storage"
	"github.com/dexidp/dex/storage/memory"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/sirupsen/logrus"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: dex CERTIFICATE KEY WEB-FOLDER; the first line of output is the issuer")
	}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	issuer := fmt.Sprintf("https://%s/dex", listener.Addr())
	logger := logrus.New()
	store := storage.WithStaticClients(memory.New(logger), []storage.Client{
		{ID: "cluster", Secret: "secret", RedirectURIs: []string{issuer + "/healthz"}},
	})
	store = storage.WithStaticConnectors(store, []storage.Connector{{ID: "mock", Type: "mockCallback"}})

	var current atomic.Pointer[server.Server]
	var ahead atomic.Int64
	restart := func() {
		current.Store(must(server.NewServer(context.Background(), server.Config{
			Issuer:             issuer,
			Storage:            store,
			SkipApprovalScreen: true,
			Now:                func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) },
			Web:                server.WebConfig{Dir: os.Args[3]},
			Logger:             logger,
			PrometheusRegistry: prometheus.NewRegistry(),
		})))
	}
	restart()
	serve := func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) }
	go func() { log.Fatal(http.ServeTLS(listener, http.HandlerFunc(serve), os.Args[1], os.Args[2])) }()
	fmt.Println(issuer)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println() {
		ahead.Add(int64(must(time.ParseDuration(lines.Text()))))
		restart()
	}
}
