package cli

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/config"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestAgentResourcesInConfigFile(t *testing.T) {
	want := []agent.Resource{{Name: "gpu", Units: 4, Env: "GPUS", Device: "nvidia.com/gpu={}"}, {Name: "memory_gb", Units: 256}}
	for form, text := range map[string]string{
		"list":    "resource:\n  - gpu=4,env=GPUS,device=nvidia.com/gpu={}\n  - memory_gb=256\n",
		"mapping": "resource:\n  gpu: 4,env=GPUS,device=nvidia.com/gpu={}\n  memory_gb: 256\n",
	} {
		path := filepath.Join(t.TempDir(), "agent.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}

		var got []agent.Resource
		cmd := &cobra.Command{}
		registerAgentResourceFlag(cmd, &got)
		if err := fillUnsetFlags(cmd.Flags(), config.Sources{YAMLPath: path}); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", form, got, err)
		}
	}
}
