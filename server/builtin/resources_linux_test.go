package builtin

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// startGPUAgent starts an agent with exec, the GPUs 4 to 7 and some memory. device is the GPUs' template.
func startGPUAgent(t *testing.T, device string, register ...func(*agent.Agent)) *fakeNode {
	t.Helper()
	resources := []agent.Resource{
		{Name: "gpu", Units: 4, Env: "GPUS", IDs: []string{"4", "5", "6", "7"}, Device: device},
		{Name: "memory_mb", Units: 4096},
	}
	return startAgentWithHandlers(t, func(a *agent.Agent) {
		RegisterExec(a, ExecConfig{Grace: 1})
		for _, add := range register {
			add(a)
		}
	}, resources...)
}

func withResource(name string, units int) func(*wire.Dispatch) {
	return func(d *wire.Dispatch) { d.Resources = map[string]int{name: units} }
}

func TestExecVariableListsOnlyTheJobsUnits(t *testing.T) {
	t.Parallel()
	n := startGPUAgent(t, "")
	const payload = `{"argv":["printenv","GPUS"],"env":{"GPUS":"7"}}`
	withSecret := func(d *wire.Dispatch) { d.Secrets = map[string]string{"GPUS": "6"} }

	if got := execResultOf(t, n.runJob("exec", payload, withResource("gpu", 2), withSecret)).Stdout; got != "4,5\n" {
		t.Errorf("a job with two units got %q, want 4,5", got)
	}
	if got := execResultOf(t, n.runJob("exec", payload, withSecret)).Stdout; got != "\n" {
		t.Errorf("a job without units got %q, want an empty variable", got)
	}
}

func TestJobWithResourcesKeepsNoBackgroundProcess(t *testing.T) {
	t.Parallel()
	n := startGPUAgent(t, "")
	o := n.runJob("exec", `{"argv":["sh","-c","sleep 60 >/dev/null 2>&1 & echo $!"]}`, withResource("memory_mb", 1))

	pid, err := strconv.Atoi(strings.TrimSpace(execResultOf(t, o).Stdout))
	if err != nil || processAlive(pid) {
		t.Errorf("the background process %d outlived its job (%v)", pid, err)
	}
	if !strings.Contains(o.Warning, "background processes were killed") {
		t.Errorf("got the warning %q", o.Warning)
	}
}

func TestImageGetsDevicesFromTemplate(t *testing.T) {
	_, calls := useFakeEngine(t, "exit 1")
	n := startGPUAgent(t, "nvidia.com/gpu={}")
	n.runJob("exec", `{"image":"app:1","argv":["true"]}`)
	if strings.Contains(calls(), "--device") {
		t.Errorf("a job without units got a device: %s", calls())
	}

	n.runJob("exec", `{"image":"app:1","argv":["true"]}`, withResource("gpu", 2))
	if want := " --device=nvidia.com/gpu=4 --device=nvidia.com/gpu=5 --userns"; !strings.Contains(calls(), want) {
		t.Errorf("the engine's arguments lack %q: %s", want, calls())
	}

	env := withUnits([]string{"GPUS=all"}, []agent.Resource{{Name: "gpu", Env: "GPUS"}}, idsInContainer(map[string][]string{"gpu": {"4", "5"}}))
	if !slices.Equal(env, []string{"GPUS=0,1"}) {
		t.Errorf("the container's environment is %q, want its own numbers", env)
	}
}

func TestImageWithoutDeviceTemplateFails(t *testing.T) {
	_, calls := useFakeEngine(t, "exit 1")
	n := startGPUAgent(t, "")
	o := n.runJob("exec", `{"image":"app:1","argv":["true"]}`, withResource("gpu", 1))
	assertFailure(t, o, "not_started", "--resource gpu=4,env=GPUS,device=")
	if calls() != "" {
		t.Errorf("the engine ran: %s", calls())
	}

	n.runJob("exec", `{"image":"app:1","argv":["true"]}`, withResource("memory_mb", 1))
	if !strings.HasPrefix(calls(), "run ") {
		t.Errorf("a resource without a variable kept the engine from running: %q", calls())
	}
}

func TestWorkerProgramGetsNewProcessForUnits(t *testing.T) {
	t.Parallel()
	// The program ignores SIGTERM, and cannot start with exactly three units.
	const program = `trap '' TERM; [ "$GPUS" != 4,5,6 ] || exit 3; send '{"types":["sh"]}'
		while read -r line; do
			id=${line#'{"job":{'}; id=${id%%,*}
			case $line in *'"resources":{"gpu":["4"'*) listed=true;; *) listed=false;; esac
			ok "{\"PID\":$$,\"GPUs\":\"${GPUS-unset}\",\"Listed\":$listed}"
		done`
	n := startGPUAgent(t, "", func(a *agent.Agent) {
		w, err := RegisterWorker(a, WorkerConfig{Argv: []string{"sh", "-c", shellSend + program}, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(w.Close)
	})
	type report struct {
		PID    int
		GPUs   string
		Listed bool
	}

	pooled := decodeResult[report](t, n.runJob("sh", "1"))
	for units, want := range map[int]string{1: "4", 2: "4,5"} {
		got := decodeResult[report](t, n.runJob("sh", "1", withResource("gpu", units)))
		if got.GPUs != want || !got.Listed || processAlive(got.PID) {
			t.Errorf("got %+v, want the units %s in a process that is dead when the job ends", got, want)
		}
	}
	assertFailure(t, n.runJob("sh", "1", withResource("gpu", 3)), "worker", "exited before announcing")

	if got := decodeResult[report](t, n.runJob("sh", "1")); got != (report{PID: pooled.PID}) {
		t.Errorf("a job without units got %+v, want an empty variable in the process %d", got, pooled.PID)
	}
}
