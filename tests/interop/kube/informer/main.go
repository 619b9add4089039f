// Command informer checks that an informer of client-go sees each change once, through broken
// connections and an expired revision.
//
//	informer URL CA_FILE TOKEN
//
// When it prints "restart", the caller restarts the API server with frequent compactions, and
// answers with a line. It uses no clientset, which would take minutes to compile.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/connrotation"
)

const patience = 90 * time.Second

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
	client := must(rest.RESTClientFor(config))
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

func configure(url, caFile, token string) *rest.Config {
	scheme := runtime.NewScheme()
	check(corev1.AddToScheme(scheme))
	config := &rest.Config{Host: url, APIPath: "/api", BearerToken: token}
	config.CAFile = caFile
	config.GroupVersion = &corev1.SchemeGroupVersion
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	return config
}

func main() {
	ctx, config := context.Background(), configure(os.Args[1], os.Args[2], os.Args[3])
	client := must(rest.RESTClientFor(config))
	maps := func(verb string) *rest.Request {
		return client.Verb(verb).Namespace("default").Resource("configmaps")
	}
	create := func(name string) *corev1.ConfigMap {
		object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
		check(maps("POST").Body(object).Do(ctx).Into(object))
		return object
	}
	remove := func(name string) { check(maps("DELETE").Name(name).Do(ctx).Error()) }

	first := create("a")
	o := observe(ctx, config)
	o.expect(ctx, "the informer lists", "add a")

	first.Data = map[string]string{"colour": "red"}
	check(maps("PUT").Name("a").Body(first).Do(ctx).Error())
	create("b")
	remove("a")
	o.expect(ctx, "the informer watches", "update a, add b, delete a")

	o.whileCutOff(func() {
		create("c")
		remove("c")
	})
	o.expect(ctx, "a new connection resumes the watch", "add c, delete c")

	o.whileCutOff(func() {
		missed := create("d").ResourceVersion
		remove("d")
		remove("b")
		fmt.Println("restart")
		must(fmt.Scanln())
		eventually(ctx, "the informer's revision expires", func() bool {
			list := maps("GET").Param("resourceVersion", missed).Param("resourceVersionMatch", "Exact")
			return errors.IsResourceExpired(list.Do(ctx).Error())
		})
	})
	o.expect(ctx, "the informer lists again", "missing b")
}
