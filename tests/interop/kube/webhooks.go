package main

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
)

type sidecar struct{}

func (sidecar) Default(_ context.Context, pod *corev1.Pod) error {
	pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "side", Image: "side:1"})
	return nil
}

type warnings []string

func (w *warnings) HandleWarningHeader(_ int, _, text string) { *w = append(*w, text) }

func same[T any](claim string, got, wanted T) {
	if !reflect.DeepEqual(got, wanted) {
		panic(fmt.Sprintf("not true: %s: got %v, wanted %v", claim, got, wanted))
	}
	fmt.Println("ok:", claim)
}

func refused(claim string, err error, is func(error) bool, text string) {
	if !is(err) || !strings.Contains(err.Error(), text) {
		panic(fmt.Sprintf("not true: %s: got %#v", claim, err))
	}
	fmt.Println("ok:", claim)
}

func named(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: "default", Name: name}
}

func newBackup(name string, spec specV2) *backupV2 {
	return &backupV2{ObjectMeta: named(name), Spec: spec}
}

func checkAdmission(ctx context.Context, user client.Client, heard *warnings) {
	daily := newBackup("daily", specV2{Bucket: "b", Path: "x/y"})
	check(user.Create(ctx, daily))
	same("a default of v1 shows in v2", daily.Spec, specV2{"b", "x/y", 7})
	same("the webhook knows the request's version", daily.Annotations["example.com/sent-as"], "v2")

	err := user.Create(ctx, newBackup("bad", specV2{"b", "x", -1}))
	refused("a field error stays one", err, errors.IsInvalid, "denied the request: Backup")
	cause, _ := errors.StatusCause(err, metav1.CauseTypeFieldValueInvalid)
	same("its cause names the field", cause.Field, "spec.keep")

	trial := newBackup("trial", specV2{"b", "x", 1})
	check(user.Create(ctx, trial, client.DryRunAll))
	same("a warning reaches the client", *heard, warnings{`"1" copy is few`})
	refused("a dry run stores nothing", user.Delete(ctx, trial), errors.IsNotFound, "trial")

	err = user.Patch(ctx, daily, mergePatch(`{"spec":{"path":"z"}}`))
	refused("an update shows the old object", err, errors.IsForbidden, "the target stays b/x/y")
	check(user.Patch(ctx, daily, mergePatch(`{"metadata":{"labels":{"locked":"yes"}}}`)))
	refused("a deletion is judged", user.Delete(ctx, daily), errors.IsForbidden, "it is locked")
	err = user.DeleteAllOf(ctx, &backupV2{}, client.InNamespace("default"))
	refused("that of a collection too", err, errors.IsForbidden, "it is locked")
	daily.Labels = nil
	check(user.Update(ctx, daily))
	check(user.Delete(ctx, daily))

	pod := &corev1.Pod{ObjectMeta: named("web")}
	pod.Spec.Containers = []corev1.Container{{Name: "main", Image: "main:1"}}
	check(user.Create(ctx, pod))
	same("an added container gets its defaults", pod.Spec.Containers[1].ImagePullPolicy, "IfNotPresent")
}

func checkConversion(ctx context.Context, user, cache client.Client) {
	weekly := &backupV1{ObjectMeta: named("weekly")}
	weekly.Spec.Target = "c/z"
	check(user.Create(ctx, weekly))
	cached := func(wanted ...specV2) func() bool {
		return func() bool {
			var list backupV2List
			var specs []specV2
			check(cache.List(ctx, &list))
			for _, item := range list.Items {
				specs = append(specs, item.Spec)
			}
			return reflect.DeepEqual(specs, wanted)
		}
	}
	eventually(ctx, "an informer of v2 lists an object of v1", cached(specV2{"c", "z", 7}))

	apply := func(version, field string, value int64, options ...client.ApplyOption) error {
		wanted := &unstructured.Unstructured{Object: map[string]any{
			"metadata": map[string]any{"namespace": "default", "name": "weekly"},
			"spec":     map[string]any{field: value},
		}}
		wanted.SetGroupVersionKind(backupKind.WithVersion(version))
		options = append(options, client.FieldOwner(version))
		return user.Apply(ctx, client.ApplyConfigurationFromUnstructured(wanted), options...)
	}
	check(apply("v1", "keep", 4))
	eventually(ctx, "it follows an apply to v1", cached(specV2{"c", "z", 4}))
	refused("a renamed field keeps its owner", apply("v2", "copies", 6), errors.IsConflict, ".spec.keep")
	check(apply("v2", "copies", 6, client.ForceOwnership))
	check(user.Get(ctx, client.ObjectKeyFromObject(weekly), weekly))
	same("an apply to v2 shows in v1", weekly.Spec.Keep, 6)

	err := user.Create(ctx, newBackup("odd", specV2{Bucket: "a/b"}))
	refused("a failed conversion is reported", err, errors.IsInternalError, "a bucket has no slash")
	check(user.Delete(ctx, weekly))
	eventually(ctx, "the informer sees a deletion", cached())
}

// runWebhooks sets envtest up as the suites of Kubebuilder projects do, from the files in config.
func runWebhooks(ctx context.Context, env *envtest.Environment) {
	addBackups(scheme.Scheme)
	env.CRDDirectoryPaths, env.ErrorIfCRDPathMissing = []string{"config/backups.yaml"}, true
	env.CRDInstallOptions.MaxTime = patience
	hooks := &env.WebhookInstallOptions
	hooks.Paths, hooks.MaxTime = []string{"config/webhooks.yaml"}, patience
	start(env)
	manager := must(ctrl.NewManager(env.Config, ctrl.Options{
		Metrics: metrics.Options{BindAddress: "0"},
		WebhookServer: webhook.NewServer(webhook.Options{
			Host: hooks.LocalServingHost, Port: hooks.LocalServingPort, CertDir: hooks.LocalServingCertDir,
		}),
	}))
	check(ctrl.NewWebhookManagedBy(manager, &backupV1{}).
		WithDefaulter(backupRules{}).WithValidator(backupRules{}).Complete())
	check(ctrl.NewWebhookManagedBy(manager, &corev1.Pod{}).WithDefaulter(sidecar{}).Complete())
	defer run(ctx, manager)()
	serves := manager.GetWebhookServer().StartedChecker()
	eventually(ctx, "the webhooks are served", func() bool { return serves(nil) == nil })
	same("the cache has started", manager.GetCache().WaitForCacheSync(ctx), true)

	var heard warnings
	config := rest.CopyConfig(env.Config)
	config.WarningHandler = &heard
	user := must(client.New(config, client.Options{}))
	checkAdmission(ctx, user, &heard)
	checkConversion(ctx, user, manager.GetClient())
}
