package layering

import (
	"slices"
	"strings"
	"testing"
)

// sdkModules maps the directory of each module of the Go SDK to the libraries that it may require.
// Every requirement can upgrade a user's application, even if only a test imports it.
var sdkModules = map[string][]string{
	"api":               {},
	"internal/shared":   clientLibraries,
	"sdk/go":            agentLibraries,
	"sdk/go/otelorrery": slices.Concat(agentLibraries, tracingLibraries),
}

var (
	clientLibraries = []string{"github.com/philhofer/fwd", "github.com/tinylib/msgp", "golang.org/x/text"}
	agentLibraries  = slices.Concat(clientLibraries, []string{"github.com/coder/websocket"})

	// tracingLibraries are the OpenTelemetry API and its own requirements.
	tracingLibraries = []string{"github.com/cespare/xxhash/v2", "github.com/go-logr", "go.opentelemetry.io/auto/sdk", "go.opentelemetry.io/otel"}
)

func TestSDKModulesRequireFewLibraries(t *testing.T) {
	for dir, allowed := range sdkModules {
		for _, r := range readModFile(t, dir+"/go.mod").Require {
			if sdkModules[trimModulePath(r.Path)] == nil && !isUnderAny(r.Path, allowed) {
				t.Errorf("%s/go.mod requires %s, which is not allowed", dir, r.Path)
			}
		}
	}
}

// TestSDKModulesImportOnlyTheirRequirements finds imports that resolve in the workspace, but would not
// resolve in a published module.
func TestSDKModulesImportOnlyTheirRequirements(t *testing.T) {
	for dir := range sdkModules {
		available := []string{modulePath + "/" + dir}
		for _, r := range readModFile(t, dir+"/go.mod").Require {
			available = append(available, r.Path)
		}
		for _, p := range listPackages(t) {
			if trimModulePath(p.Module.Path) != dir {
				continue
			}
			for _, imported := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
				host, _, _ := strings.Cut(imported, "/")
				if strings.Contains(host, ".") && !isUnderAny(imported, available) {
					t.Errorf("%s or its tests import %s, which %s/go.mod does not provide", p.relativePath(), imported, dir)
				}
			}
		}
	}
}

func isUnderAny(importPath string, roots []string) bool {
	return slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(importPath+"/", root+"/") })
}
