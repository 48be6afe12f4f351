package layering

import (
	"slices"
	"strings"
	"testing"
)

// TestSDKModuleDependencies checks that a program that uses the Go SDK has to download only a few
// allowed modules. The check includes the test dependencies of each Orrery package that the SDK
// imports, because "go mod tidy" downloads those too.
func TestSDKModuleDependencies(t *testing.T) {
	own := map[string]listedPackage{}
	for _, p := range listPackages(t) {
		own[p.ImportPath] = p
	}
	base := []string{modulePath, "github.com/go-json-experiment/json", "github.com/philhofer/fwd", "github.com/tinylib/msgp"}
	agent := slices.Concat(base, []string{"github.com/coder/websocket"})
	for pkg, allowed := range map[string][]string{
		"sdk/go/client":          base,
		"sdk/go/agent":           agent,
		"sdk/go/agent/agenttest": agent,
	} {
		p, ok := own[modulePath+"/"+pkg]
		if !ok {
			t.Fatalf("%s does not exist", pkg)
		}
		for _, dep := range depsIncludingTests(own, p) {
			host, _, _ := strings.Cut(dep, "/")
			providesDep := func(module string) bool { return strings.HasPrefix(dep+"/", module+"/") }
			if strings.Contains(host, ".") && !slices.ContainsFunc(allowed, providesDep) {
				t.Errorf("%s depends on %s, directly or through an imported package or test, which is not allowed", pkg, dep)
			}
		}
	}
}

// depsIncludingTests returns the dependencies of p, of its tests, and of the tests of its dependencies
// in this module.
func depsIncludingTests(own map[string]listedPackage, p listedPackage) []string {
	deps := append([]string{p.ImportPath}, p.Deps...)
	for _, dep := range slices.Clone(deps) {
		for _, imported := range slices.Concat(own[dep].TestImports, own[dep].XTestImports) {
			deps = append(append(deps, imported), own[imported].Deps...)
		}
	}
	slices.Sort(deps)
	return slices.Compact(deps)
}
