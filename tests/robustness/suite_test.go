// Package robustness runs Pintle through the scenarios, faults and checks of etcd's suite.
package robustness

import (
	"context"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/pkg/v3/proxy"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
)

const searchLimit = 5 * time.Minute // for a linearization

// A trial is one scenario on one cluster. Its clients share a clock and a source of IDs.
type trial struct {
	*testing.T
	scenario scenarios.TestScenario
	log      *zap.Logger
	cluster  *e2e.EtcdProcessCluster
	epoch    time.Time
	ids      identity.Provider
}

// check records a failure and goes on, so that the history is still saved.
func (t *trial) check(what string, err error) bool {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v", what, err)
	}
	return err == nil
}

func (t *trial) require(what string, err error) {
	t.Helper()
	if !t.check(what, err) {
		t.FailNow()
	}
}

// A proxy stops accepting after 16 unread errors, and each call to a stopped member causes one.
func discardErrors(peers proxy.Server) {
	for {
		select {
		case <-peers.Error():
		case <-peers.Done():
			return
		}
	}
}

func (t *trial) startCluster() {
	config := t.scenario.Cluster
	config.Logger = t.log
	config.GoFailEnabled = false // only Go programs have these failpoints
	var err error
	t.cluster, err = e2e.NewEtcdProcessCluster(t.Context(), t.T, e2e.WithConfig(&config))
	t.require("starting the cluster", err)
	for _, member := range t.cluster.Procs {
		t.Cleanup(func() {
			member.Kill()
			member.Stop()
		})
		if peers := member.PeerProxy(); peers != nil {
			go discardErrors(peers)
		}
	}
}

// The suite demands a rate of requests on both sides of the fault.
func letTrafficRun() {
	time.Sleep(800*time.Millisecond + rand.N(400*time.Millisecond))
}

// recordHistory injects the fault under load, and returns what every client saw.
func (t *trial) recordHistory(fault failpoint.Failpoint) []report.ClientReport {
	ctx, abort := context.WithCancel(t.Context())
	defer abort()
	writers, watchers := client.NewSet(t.ids, t.epoch), client.NewSet(t.ids, t.epoch)
	defer writers.Close()
	defer watchers.Close()

	// The fault's end stops the writers, and their last revision stops the watchers.
	faultEnded, lastRevision := make(chan report.FailpointInjection, 1), make(chan int64, 1)
	var clients sync.WaitGroup
	clients.Go(func() {
		defer close(lastRevision)
		lastRevision <- report.OperationsMaxRevision(traffic.SimulateTraffic(ctx, t.T, t.log,
			t.cluster, t.scenario.Profile, t.scenario.Traffic, faultEnded, writers))
	})
	watches := client.CollectClusterWatchEventsParam{Lg: t.log, ClientSet: watchers,
		Endpoints: t.cluster.EndpointsGRPC(), MaxRevisionChan: lastRevision}
	clients.Go(func() { t.check("watching", client.CollectClusterWatchEvents(ctx, watches)) })

	letTrafficRun()
	var ofFault []report.ClientReport
	injected, err := failpoint.Inject(ctx, t.T, t.log, t.cluster, fault, t.epoch, t.ids)
	if t.check("injecting "+fault.Name(), err) {
		letTrafficRun()
		ofFault = injected.Client
		faultEnded <- injected.FailpointInjection
	} else {
		abort()
	}
	close(faultEnded)
	clients.Wait()
	return slices.Concat(writers.Reports(), watchers.Reports(), ofFault)
}

// exportLogs returns a data directory for each member, with its log in etcd's format.
func (t *trial) exportLogs() (directories []string) {
	for _, member := range t.cluster.Procs {
		directory := t.TempDir()
		t.require("exporting a log", os.Mkdir(filepath.Join(directory, "member"), 0o700))
		output, err := exec.Command("pintleutl", "dump", "log", member.Config().DataDirPath,
			"--etcd-wal", filepath.Join(directory, "member/wal")).CombinedOutput()
		t.require(string(output), err)
		directories = append(directories, directory)
	}
	return directories
}

func (t *trial) judge(history []report.ClientReport) {
	unique := t.scenario.Traffic.ExpectUniqueRevision()
	folder, err := os.MkdirTemp(os.Getenv("RESULTS_DIR"), "report")
	t.require("creating the report", err)
	saved, err := report.NewTestReport(t.log, folder, report.ServerDataPaths(t.cluster),
		&report.TrafficDetail{ExpectUniqueRevision: unique})
	t.require("creating the report", err)
	saved.SetClientReports(history)
	passed := false
	defer func() { t.check("saving the report", saved.Finalize(!passed, false)) }()

	t.check("comparing the hashes", client.CheckEndOfTestHashKV(t.Context(), t.cluster))
	t.check("saving the members' data", saved.SaveEtcdData())
	requests, err := report.PersistedRequests(t.log, t.exportLogs())
	t.require("reading the logs", err)
	if len(requests) == 0 {
		t.Fatal("the logs hold no request, so the watches would not be checked")
	}
	verdict := validate.ValidateAndReturnVisualize(t.log,
		validate.Config{ExpectRevisionUnique: unique}, history, requests, searchLimit)
	t.check("validating the history", verdict.Error())
	passed = !t.Failed()
}

func (t *trial) run() {
	t.startCluster()
	fault := t.scenario.Failpoint
	if fault == nil {
		var err error
		fault, err = failpoint.PickRandom(t.cluster, t.scenario.Profile)
		t.require("choosing a fault", err)
	}
	t.epoch, t.ids = time.Now(), identity.NewIDProvider()
	t.judge(t.recordHistory(fault))
}

func runEach(t *testing.T, all []scenarios.TestScenario) {
	t.Chdir(t.TempDir()) // the program starts in the module cache, which is read-only
	for _, scenario := range all {
		t.Run(scenario.Name, func(t *testing.T) {
			(&trial{T: t, scenario: scenario, log: zaptest.NewLogger(t)}).run()
		})
	}
}

func TestExploratory(t *testing.T) { runEach(t, scenarios.Exploratory(t)) }

func TestRegression(t *testing.T) { runEach(t, scenarios.Regression(t)) }

func TestMain(m *testing.M) {
	e2e.InitFlags()
	m.Run()
}
