package buildinfo

import (
	"encoding/json"
	"os"
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	const devel = sourceVersion + "+devel"
	app := debug.Module{Path: "example.com/app", Version: "v9.0.0"}
	for name, tt := range map[string]struct {
		main, dep debug.Module
		want      string
	}{
		"go install":     {main: debug.Module{Path: modulePath, Version: "v0.2.0"}, want: "v0.2.0"},
		"source archive": {main: debug.Module{Path: modulePath, Version: "(devel)"}, want: devel},
		"embedded":       {app, debug.Module{Path: modulePath, Version: "v0.2.0"}, "v0.2.0"},
		"replaced":       {app, debug.Module{Path: modulePath, Version: "v0.2.0", Replace: &debug.Module{Path: "../orrery"}}, devel},
	} {
		if got := versionOf(&debug.BuildInfo{Main: tt.main, Deps: []*debug.Module{&tt.dep}}); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestSourceVersionMatchesSDK(t *testing.T) {
	data, err := os.ReadFile("../../../sdk/node/package.json")
	if err != nil {
		t.Fatal(err)
	}
	var sdk struct{ Version string }
	if err := json.Unmarshal(data, &sdk); err != nil {
		t.Fatal(err)
	}
	if "v"+sdk.Version != sourceVersion {
		t.Errorf("sourceVersion is %s, but the Node.js SDK has version %s", sourceVersion, sdk.Version)
	}
}
