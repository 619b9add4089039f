package main

import (
	"context"
	"net"
	"os"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/connrotation"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

// observer is an informer of ConfigMaps that records its events.
type observer struct {
	informer cache.SharedInformer
	dialer   *connrotation.Dialer
	network  sync.Mutex // held while the observer is cut off
	lock     sync.Mutex // guards events
	events   []string
}

func (o *observer) record(verb string, object any) {
	if tombstone, ok := object.(cache.DeletedFinalStateUnknown); ok {
		verb, object = "missing", tombstone.Obj
	}
	o.lock.Lock()
	defer o.lock.Unlock()
	o.events = append(o.events, verb+" "+object.(*corev1.ConfigMap).Name)
}

func (o *observer) expect(ctx context.Context, claim, events string) {
	eventually(ctx, claim, func() bool {
		o.lock.Lock()
		defer o.lock.Unlock()
		if seen := strings.Join(o.events, ", "); !strings.HasPrefix(events, seen) {
			panic(claim + ": saw " + seen + " in place of " + events)
		} else if seen != events {
			return false
		}
		o.events = nil
		return true
	})
}

func (o *observer) whileCutOff(work func()) {
	o.network.Lock()
	defer o.network.Unlock()
	o.dialer.CloseAll()
	work()
}

func observe(ctx context.Context, config *rest.Config) *observer {
	o := &observer{}
	o.dialer = connrotation.NewDialer(func(_ context.Context, kind, to string) (net.Conn, error) {
		o.network.Lock()
		defer o.network.Unlock()
		return net.Dial(kind, to)
	})
	config = rest.CopyConfig(config)
	config.Dial = o.dialer.DialContext
	config.ContentType = "application/vnd.kubernetes.protobuf"
	client := kubernetes.NewForConfigOrDie(config).CoreV1().RESTClient()
	source := cache.NewListWatchFromClient(client, "configmaps", "default", fields.Everything())
	o.informer = cache.NewSharedInformer(source, &corev1.ConfigMap{}, 0)
	must(o.informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(object any) { o.record("add", object) },
		UpdateFunc: func(_, object any) { o.record("update", object) },
		DeleteFunc: func(object any) { o.record("delete", object) },
	}))
	go o.informer.RunWithContext(ctx)
	return o
}

func runInformer(ctx context.Context, env *envtest.Environment) {
	server := env.ControlPlane.GetAPIServer()
	server.CertDir = must(os.MkdirTemp("", "informer")) // outlasts the restart
	defer os.RemoveAll(server.CertDir)
	start(env)
	maps := kubernetes.NewForConfigOrDie(env.Config).CoreV1().ConfigMaps("default")
	create := func(name string) *corev1.ConfigMap {
		object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
		return must(maps.Create(ctx, object, metav1.CreateOptions{}))
	}
	remove := func(name string) { check(maps.Delete(ctx, name, metav1.DeleteOptions{})) }

	first := create("a")
	o := observe(ctx, env.Config)
	o.expect(ctx, "the informer lists", "add a")

	first.Data = map[string]string{"colour": "red"}
	must(maps.Update(ctx, first, metav1.UpdateOptions{}))
	create("b")
	remove("a")
	o.expect(ctx, "the informer watches", "update a, add b, delete a")

	o.whileCutOff(func() {
		create("c")
		remove("c")
	})
	o.expect(ctx, "a new connection resumes the watch", "add c, delete c")

	o.whileCutOff(func() {
		missed := metav1.ListOptions{
			ResourceVersion:      create("d").ResourceVersion,
			ResourceVersionMatch: metav1.ResourceVersionMatchExact,
		}
		remove("d")
		remove("b")
		check(server.Stop())
		server.Configure().Set("etcd-compaction-interval", "1s")
		check(server.Start())
		eventually(ctx, "the informer's revision expires", func() bool {
			_, err := maps.List(ctx, missed)
			return errors.IsResourceExpired(err)
		})
	})
	o.expect(ctx, "the informer lists again", "missing b")
}
