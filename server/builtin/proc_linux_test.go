package builtin

import (
	"testing"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestFileGetReadsFileWithoutSize(t *testing.T) {
	t.Parallel()
	n := startAgentWithHandlers(t, func(a *agent.Agent) {
		if err := RegisterFile(a, FileConfig{Dir: "/proc", ReadOnly: true}); err != nil {
			t.Fatal(err)
		}
	})
	if o := n.runJob("file.get", `{"path":"version","size":5}`); string(o.ResultBytes) != "Linux" {
		t.Errorf("got %q, %+v; want Linux", o.ResultBytes, o.Error)
	}
}

func TestSystemMetricsWithoutProc(t *testing.T) {
	t.Setenv("HOST_PROC", t.TempDir())
	assertFailure(t, startAgentWithHandlers(t, RegisterSystem).runJob("system.metrics", "{}"), "system", "meminfo")
}
