// A cloud controller manager with upstream's controllers, for a cloud that is a folder.
//
// --cloud-config names the folder. The test writes machines/NODE with a machine's address. This
// program writes routes/NODE with a pod range, and balancers/SERVICE with the targets.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	provider "k8s.io/cloud-provider"
	"k8s.io/cloud-provider/app"
	"k8s.io/cloud-provider/app/config"
	"k8s.io/cloud-provider/names"
	"k8s.io/cloud-provider/options"
	"k8s.io/component-base/cli"
	"k8s.io/component-base/cli/flag"
)

type cloud string

var balancerStatus = &v1.LoadBalancerStatus{Ingress: []v1.LoadBalancerIngress{{IP: "203.0.113.80"}}}

func (c cloud) path(kind, name string) string { return filepath.Join(string(c), kind, name) }

func (c cloud) has(kind, name string) (bool, error) {
	_, err := os.Stat(c.path(kind, name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (c cloud) Initialize(provider.ControllerClientBuilder, <-chan struct{}) {}

func (c cloud) LoadBalancer() (provider.LoadBalancer, bool) { return c, true }
func (c cloud) InstancesV2() (provider.InstancesV2, bool)   { return c, true }
func (c cloud) Routes() (provider.Routes, bool)             { return c, true }
func (c cloud) Instances() (provider.Instances, bool)       { return nil, false }
func (c cloud) Zones() (provider.Zones, bool)               { return nil, false }
func (c cloud) Clusters() (provider.Clusters, bool)         { return nil, false }
func (c cloud) ProviderName() string                        { return "folder" }
func (c cloud) HasClusterID() bool                          { return true }

func (c cloud) InstanceExists(_ context.Context, node *v1.Node) (bool, error) {
	return c.has("machines", node.Name)
}

func (c cloud) InstanceShutdown(context.Context, *v1.Node) (bool, error) { return false, nil }

func (c cloud) InstanceMetadata(_ context.Context, node *v1.Node) (*provider.InstanceMetadata, error) {
	address, err := os.ReadFile(c.path("machines", node.Name))
	return &provider.InstanceMetadata{
		ProviderID: "folder://" + node.Name,
		Zone:       "zone-" + node.Name,
		NodeAddresses: []v1.NodeAddress{
			{Type: v1.NodeInternalIP, Address: string(address)},
			{Type: v1.NodeExternalDNS, Address: node.Name + ".cloud.example"},
		},
	}, err
}

func (c cloud) ListRoutes(context.Context, string) (routes []*provider.Route, err error) {
	files, err := os.ReadDir(c.path("routes", ""))
	for _, file := range files {
		pods, err := os.ReadFile(c.path("routes", file.Name()))
		if err != nil {
			return nil, err
		}
		routes = append(routes, &provider.Route{
			Name: file.Name(), TargetNode: types.NodeName(file.Name()), DestinationCIDR: string(pods)})
	}
	return routes, err
}

func (c cloud) CreateRoute(_ context.Context, _, _ string, route *provider.Route) error {
	return os.WriteFile(c.path("routes", string(route.TargetNode)), []byte(route.DestinationCIDR), 0o644)
}

func (c cloud) DeleteRoute(_ context.Context, _ string, route *provider.Route) error {
	return os.Remove(c.path("routes", string(route.TargetNode)))
}

func (c cloud) GetLoadBalancerName(_ context.Context, _ string, service *v1.Service) string {
	return service.Name
}

func (c cloud) GetLoadBalancer(_ context.Context, _ string, service *v1.Service) (*v1.LoadBalancerStatus, bool, error) {
	exists, err := c.has("balancers", service.Name)
	return balancerStatus, exists, err
}

func (c cloud) UpdateLoadBalancer(_ context.Context, _ string, service *v1.Service, nodes []*v1.Node) error {
	var targets []string
	for _, node := range nodes {
		targets = append(targets, fmt.Sprintf("%s:%d", node.Name, service.Spec.Ports[0].NodePort))
	}
	slices.Sort(targets)
	return os.WriteFile(c.path("balancers", service.Name), []byte(strings.Join(targets, " ")), 0o644)
}

func (c cloud) EnsureLoadBalancer(ctx context.Context, cluster string, service *v1.Service, nodes []*v1.Node) (*v1.LoadBalancerStatus, error) {
	return balancerStatus, c.UpdateLoadBalancer(ctx, cluster, service, nodes)
}

func (c cloud) EnsureLoadBalancerDeleted(_ context.Context, _ string, service *v1.Service) error {
	return os.RemoveAll(c.path("balancers", service.Name))
}

func open(settings *config.CompletedConfig) provider.Interface {
	return cloud(settings.ComponentConfig.KubeCloudShared.CloudProvider.CloudConfigFile)
}

func main() {
	flags, err := options.NewCloudControllerManagerOptions()
	if err != nil {
		panic(err)
	}
	os.Exit(cli.Run(app.NewCloudControllerManagerCommand(flags, open, app.DefaultInitFuncConstructors,
		names.CCMControllerAliases(), flag.NamedFlagSets{}, wait.NeverStop)))
}
