package main

import (
	"context"
	_ "embed"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	extensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	applycore "k8s.io/client-go/applyconfigurations/core/v1"
	applymeta "k8s.io/client-go/applyconfigurations/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/yaml"
)

const finalizer = "example.com/greeter"

//go:embed greeting.yaml
var definition []byte

func newGreeting(key client.ObjectKey) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "example.com/v1",
		"kind":       "Greeting",
		"metadata":   map[string]any{"namespace": key.Namespace, "name": key.Name},
	}}
}

func newConfigMap(key client.ObjectKey) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}}
}

func mergePatch(format string, values ...any) client.Patch {
	return client.RawPatch(types.MergePatchType, fmt.Appendf(nil, format, values...))
}

// greeter keeps the text of each Greeting in a ConfigMap of the same name.
type greeter struct{ client.Client }

func (g greeter) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	return ctrl.Result{}, client.IgnoreNotFound(g.reconcile(ctx, request.NamespacedName))
}

func (g greeter) reconcile(ctx context.Context, key client.ObjectKey) error {
	greeting := newGreeting(key)
	if err := g.Get(ctx, key, greeting); err != nil {
		return err
	}
	if greeting.GetDeletionTimestamp() != nil {
		if err := client.IgnoreNotFound(g.Delete(ctx, newConfigMap(key))); err != nil {
			return err
		}
		controllerutil.RemoveFinalizer(greeting, finalizer)
		return g.Update(ctx, greeting)
	}
	if controllerutil.AddFinalizer(greeting, finalizer) {
		return g.Update(ctx, greeting)
	}
	text, _, _ := unstructured.NestedString(greeting.Object, "spec", "text")
	owner := applymeta.OwnerReference().WithAPIVersion(greeting.GetAPIVersion()).
		WithKind(greeting.GetKind()).WithName(key.Name).WithUID(greeting.GetUID()).WithController(true)
	wanted := applycore.ConfigMap(key.Name, key.Namespace).WithOwnerReferences(owner).
		WithData(map[string]string{"text": text})
	if err := g.Apply(ctx, wanted, client.FieldOwner("greeter"), client.ForceOwnership); err != nil {
		return err
	}
	status := mergePatch(`{"status":{"observedGeneration":%d}}`, greeting.GetGeneration())
	return g.Status().Patch(ctx, greeting, status)
}

func runOperator(ctx context.Context, env *envtest.Environment) {
	env.CRDs = []*extensions.CustomResourceDefinition{{}}
	env.CRDInstallOptions.MaxTime = patience
	check(yaml.UnmarshalStrict(definition, env.CRDs[0]))
	start(env)
	key := client.ObjectKey{Namespace: "default", Name: "morning"}
	manager := must(ctrl.NewManager(env.Config, ctrl.Options{
		Metrics:                 metrics.Options{BindAddress: "0"},
		LeaderElection:          true,
		LeaderElectionID:        "greeter",
		LeaderElectionNamespace: "default",
	}))
	check(ctrl.NewControllerManagedBy(manager).For(newGreeting(key)).
		Owns(&corev1.ConfigMap{}, builder.OnlyMetadata).Complete(greeter{manager.GetClient()}))
	defer run(ctx, manager)()

	user := must(client.New(env.Config, client.Options{}))
	greeting, copied := newGreeting(key), newConfigMap(key)
	says := func(text string, generation int64) func() bool {
		return func() bool {
			check(user.Get(ctx, key, greeting))
			seen, _, _ := unstructured.NestedInt64(greeting.Object, "status", "observedGeneration")
			err := user.Get(ctx, key, copied)
			check(client.IgnoreNotFound(err))
			return seen == generation && err == nil && copied.Data["text"] == text
		}
	}
	check(user.Create(ctx, greeting))
	eventually(ctx, "the operator sees the default", says("hello", 1))
	check(user.Patch(ctx, greeting, mergePatch(`{"spec":{"text":"good day"}}`)))
	eventually(ctx, "the operator follows a change", says("good day", 2))
	check(user.Patch(ctx, copied, mergePatch(`{"data":{"text":"go away"}}`)))
	eventually(ctx, "the operator repairs its ConfigMap", says("good day", 2))
	check(user.Delete(ctx, greeting))
	eventually(ctx, "the finalizer removes the ConfigMap", func() bool {
		return errors.IsNotFound(user.Get(ctx, key, greeting)) &&
			errors.IsNotFound(user.Get(ctx, key, copied))
	})
}
