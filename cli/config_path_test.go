package cli

import (
	"path/filepath"
	"testing"
)

// Windows does not set HOME.
func TestConfigurationIsInTheWindowsProfile(t *testing.T) {
	env := map[string]string{"USERPROFILE": "profile"}
	a := new(app)
	a.getenv = func(name string) string { return env[name] }
	want := filepath.Join("profile", ".config", "orrery", contextsFile)
	if got, err := a.configFilePath(contextsFile); err != nil || got != want {
		t.Errorf("configFilePath() = %q, %v, want %q", got, err, want)
	}
}
