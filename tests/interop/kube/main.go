// Command kube uses the API server as Go projects do. It starts envtest with the programs in
// KUBEBUILDER_ASSETS and runs one scenario: start, operator or webhooks.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

const patience = 90 * time.Second

var scenarios = map[string]func(context.Context, *envtest.Environment){
	"start":    func(_ context.Context, env *envtest.Environment) { start(env) },
	"operator": runOperator,
	"webhooks": runWebhooks,
}

// check panics, so that deferred calls still stop the servers.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func eventually(ctx context.Context, claim string, holds func() bool) {
	poll := func(context.Context) (bool, error) { return holds(), nil }
	if wait.PollUntilContextTimeout(ctx, 20*time.Millisecond, patience, true, poll) != nil {
		panic("not true: " + claim)
	}
	fmt.Println("ok:", claim)
}

func start(env *envtest.Environment) {
	began := time.Now()
	must(env.Start())
	fmt.Printf("envtest is ready after %.3f s\n", time.Since(began).Seconds())
}

// run starts the manager. The result stops it.
func run(ctx context.Context, manager ctrl.Manager) func() {
	running, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- manager.Start(running) }()
	return func() {
		stop()
		check(<-ended)
	}
}

func main() {
	if len(os.Args) != 2 || scenarios[os.Args[1]] == nil {
		log.Fatal("usage: KUBEBUILDER_ASSETS=FOLDER kube start|operator|webhooks")
	}
	ctrl.SetLogger(klog.Background())
	env := &envtest.Environment{
		UseExistingCluster:       new(false),
		ControlPlaneStartTimeout: patience,
		ControlPlaneStopTimeout:  patience,
	}
	defer func() { check(env.Stop()) }()
	ctx, cancel := context.WithTimeout(context.Background(), 5*patience)
	defer cancel()
	scenarios[os.Args[1]](ctx, env)
}
