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
	base := []string{modulePath, "github.com/go-json-experiment/json", "github.com/philhofer/fwd", "github.com/tinylib/msgp"}
	agent := slices.Concat(base, []string{"github.com/coder/websocket"})
	for pkg, allowed := range map[string][]string{
		"sdk/go/client":          base,
		"sdk/go/agent":           agent,
		"sdk/go/agent/agenttest": agent,
		"sdk/go/agent/builtin": slices.Concat(agent, []string{
			"github.com/coreos/go-systemd/v22", "github.com/godbus/dbus/v5", "github.com/shirou/gopsutil/v4", "github.com/ebitengine/purego",
			"github.com/tklauser/go-sysconf", "github.com/tklauser/numcpus", "golang.org/x/sys",
		}),
	} {
		ownPackages := listDeps(t, `{{if and .Module .Module.Main}}{{.ImportPath}}{{end}}`, modulePath+"/"+pkg)
		if !slices.Contains(ownPackages, modulePath+"/"+pkg) {
			t.Fatalf("go list -deps %s returned %q, which does not include the package itself", pkg, ownPackages)
		}
		for _, dep := range listDeps(t, `{{with .Module}}{{.Path}}{{end}}`, append([]string{"-test"}, ownPackages...)...) {
			if !slices.Contains(allowed, dep) {
				t.Errorf("%s depends on the module %s, directly or through an imported package or test, which is not allowed", pkg, dep)
			}
		}
	}
}

// listDeps runs "go list -deps" with the given format and arguments. It splits the output at white
// space and returns the distinct values, sorted.
func listDeps(t *testing.T, format string, args ...string) []string {
	t.Helper()
	list := strings.Fields(string(runGoCommand(t, append([]string{"list", "-deps", "-f", format}, args...)...)))
	slices.Sort(list)
	return slices.Compact(list)
}
