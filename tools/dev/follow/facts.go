// Prints, as JSON, what a release of Kubernetes knows about itself with its default feature gates.
// compare builds it in a module that requires that release.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	extensions "k8s.io/apiextensions-apiserver/pkg/apiserver"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/util/feature"
	aggregator "k8s.io/kube-aggregator/pkg/apiserver/scheme"
	"k8s.io/kube-openapi/pkg/validation/spec"
	apiserver "k8s.io/kubernetes/cmd/kube-apiserver/app"
	manager "k8s.io/kubernetes/cmd/kube-controller-manager/app"
	proxy "k8s.io/kubernetes/cmd/kube-proxy/app"
	scheduler "k8s.io/kubernetes/cmd/kube-scheduler/app"
	kubelet "k8s.io/kubernetes/cmd/kubelet/app"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/generated/openapi"
	policy "k8s.io/kubernetes/plugin/pkg/auth/authorizer/rbac/bootstrappolicy"
)

type field struct {
	Name, Type, Number string
	Omitted            bool // from JSON when it has its zero value
}

type structure struct {
	Package string
	Fields  []field
	Schema  *spec.Schema `json:",omitempty"`
}

// Structs that the schema tables treat as scalars.
var scalars = map[string]string{
	"Quantity": "quantity", "IntOrString": "int-or-string", "Time": "time",
	"MicroTime": "micro-time", "RawExtension": "raw", "FieldsV1": "raw", "JSON": "raw",
}

var stable = regexp.MustCompile(`^v\d+$`)

var definitions = openapi.GetOpenAPIDefinitions(func(name string) spec.Ref {
	return spec.MustCreateRef(name)
})

// describe returns the name of a type in the schema tables, and adds each struct within it.
func describe(t reflect.Type, found map[string]*structure) string {
	switch {
	case t.Kind() == reflect.Pointer:
		return "*" + describe(t.Elem(), found)
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "bytes"
	case t.Kind() == reflect.Slice && t.Implements(reflect.TypeFor[interface{ Size() int }]()):
		return qualified(t)
	case t.Kind() == reflect.Slice:
		return "list<" + describe(t.Elem(), found) + ">"
	case t.Kind() == reflect.Map:
		return "map<" + describe(t.Elem(), found) + ">"
	case t.Kind() == reflect.Float64:
		return "double"
	case t.Kind() != reflect.Struct:
		return t.Kind().String()
	case scalars[t.Name()] != "":
		return scalars[t.Name()]
	}
	if found[qualified(t)] == nil {
		addStruct(t, found)
	}
	return qualified(t)
}

// qualified gives "apps.v1.Deployment".
func qualified(t reflect.Type) string {
	return path.Base(path.Dir(t.PkgPath())) + "." + path.Base(t.PkgPath()) + "." + t.Name()
}

func addStruct(t reflect.Type, found map[string]*structure) {
	s := &structure{Package: t.PkgPath()}
	found[qualified(t)] = s
	if named, ok := reflect.New(t).Interface().(interface{ OpenAPIModelName() string }); ok {
		if definition, ok := definitions[named.OpenAPIModelName()]; ok {
			s.Schema = &definition.Schema
		}
	}
	for i := range t.NumField() {
		f := t.Field(i)
		words := strings.Split(f.Tag.Get("json"), ",")
		if f.Type.Name() == "TypeMeta" || words[0] == "-" {
			continue
		}
		isStruct := f.Type.Kind() == reflect.Struct
		s.Fields = append(s.Fields, field{
			Name:   words[0],
			Type:   describe(f.Type, found),
			Number: append(strings.Split(f.Tag.Get("protobuf"), ","), "-")[1],
			Omitted: slices.Contains(words, "omitzero") ||
				slices.Contains(words, "omitempty") && !isStruct,
		})
	}
}

func types() map[string]*structure {
	found := map[string]*structure{}
	for _, scheme := range []*runtime.Scheme{legacyscheme.Scheme, extensions.Scheme, aggregator.Scheme} {
		for kind, t := range scheme.AllKnownTypes() {
			if stable.MatchString(kind.Version) && stable.MatchString(path.Base(t.PkgPath())) {
				describe(t, found)
			}
		}
	}
	return found
}

var flagInUsage = regexp.MustCompile(`(?m)^ +(?:-\w, )?--([\w-]+)`)

// flags takes a command's constructor. Releases differ in whether those want a context.
func flags(constructor any) []string {
	function := reflect.ValueOf(constructor)
	var arguments []reflect.Value
	if function.Type().NumIn() > 0 && !function.Type().IsVariadic() {
		arguments = append(arguments, reflect.ValueOf(context.Background()))
	}
	command := function.Call(arguments)[0].Interface().(*cobra.Command)
	var names []string
	command.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if len(names) == 0 { // the kubelet keeps its flags from cobra
		for _, match := range flagInUsage.FindAllStringSubmatch(command.UsageString(), -1) {
			names = append(names, match[1])
		}
	}
	return names
}

func commands() map[string][]string {
	found := map[string][]string{"kubelet": flags(kubelet.NewKubeletCommand)}
	// The kubelet's libraries have left flags there, which the proxy would take for its own.
	flag.CommandLine = flag.NewFlagSet("", flag.ExitOnError)
	found["apiserver"] = flags(apiserver.NewAPIServerCommand)
	found["controller-manager"] = flags(manager.NewControllerManagerCommand)
	found["scheduler"] = flags(scheduler.NewSchedulerCommand)
	found["proxy"] = flags(proxy.NewProxyCommand)
	return found
}

func gates() map[string]bool {
	found := map[string]bool{}
	for name, spec := range feature.DefaultMutableFeatureGate.GetAll() {
		found[string(name)] = spec.Default
	}
	return found
}

func flatten[T any](byNamespace map[string][]T) (all []T) {
	for _, objects := range byNamespace {
		all = append(all, objects...)
	}
	return all
}

func main() {
	facts := map[string]any{
		"types": types(),
		"flags": commands(),
		"gates": gates(),
		"objects": map[string]any{
			"clusterroles":        append(policy.ClusterRoles(), policy.ControllerRoles()...),
			"clusterrolebindings": append(policy.ClusterRoleBindings(), policy.ControllerRoleBindings()...),
			"roles":               flatten(policy.NamespaceRoles()),
			"rolebindings":        flatten(policy.NamespaceRoleBindings()),
		},
	}
	if err := json.NewEncoder(os.Stdout).Encode(facts); err != nil {
		log.Fatal(err)
	}
}
