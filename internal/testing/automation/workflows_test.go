package automation

import (
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const repoRoot = "../../.."

// manualScripts are benchmarks and debugging tools, which no workflow has to run.
var manualScripts = []string{"scripts/bench/*.sh", "scripts/bench/*/*.sh", "scripts/stress.sh"}

// indirectRuns lists the files that run without being named, and the code that finds them.
var indirectRuns = []struct{ files, runner, code string }{
	{"scripts/integration/applications/*.sh", "scripts/integration/applications/applications.sh", "set -- scripts/integration/applications/*.sh"},
	{"scripts/integration/applications/airflow/test_*.py", "scripts/integration/applications/airflow.sh", "-m pytest"},
	{"scripts/integration/applications/wagtail/test_*.py", "scripts/integration/applications/wagtail.sh", "-m pytest"},
	{"sdk/python/tests/test_*.py", "scripts/sdk-python.sh", "for file in tests/test_*.py"},
	{"sdk/node/test/openapi/*.test.ts", "sdk/node/test/openapi/check.sh", "dist/*.test.js"},
	{"sdk/node/package.json", "scripts/sdk-node.sh", "npm test"},
	{"sdk/node/test/*.test.ts", "sdk/node/package.json", "test/dist/*.test.js"},
	{"httpapi/dashboard/package.json", "scripts/dashboard.sh", "npm run --silent check"},
	{"examples/express/src/app.test.ts", "sdk/node/test/consumer/check.sh", "npm test"},
	{"examples/llm-tool-loop/*.test.mjs", "sdk/node/test/consumer/check.sh", "examples/llm-tool-loop/"},
	{"examples/django/test_*.py", "scripts/release/python-wheel.sh", "for example in django fastapi"},
	{"examples/fastapi/test_*.py", "scripts/release/python-wheel.sh", "for example in django fastapi"},
	{"examples/media-pipeline/test_*.py", "sdk/python/tests/test_examples.py", `"media-pipeline"`},
	{"examples/multi-tenant/test_*.py", "scripts/integration/multi-tenant.sh", "examples/multi-tenant"},
	{"examples/saga/test_*.py", "sdk/python/tests/test_examples.py", `"saga"`},
}

var (
	runnable    = regexp.MustCompile(`^\.ci/run$|^(scripts|sdk)/.*\.sh$|\.test\.[cm]?[jt]s$|/test_\w+\.py$`)
	commentLine = regexp.MustCompile(`(?m)^\s*#.*`)
	pathWord    = regexp.MustCompile(`[\w.-]+(/[\w.-]+)*`)
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(path.Join(repoRoot, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func readYAML[T any](t *testing.T, name string) (v T) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(readFile(t, name)), &v); err != nil { //nolint:forbidigo // yamldoc rejects the fields that these tests ignore
		t.Fatalf("%s: %v", name, err)
	}
	return v
}

// outputWords runs a command in the repository's root.
func outputWords(t *testing.T, program string, args ...string) []string {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(err)
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = repoRoot
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.Fields(string(out))
}

func trackedFiles(t *testing.T) []string {
	t.Helper()
	if _, err := os.Stat(path.Join(repoRoot, ".git")); err != nil {
		t.Skip("needs a git checkout")
	}
	return outputWords(t, "git", "-c", "safe.directory=*", "ls-files")
}

func matches(name string, globs ...string) bool {
	return slices.ContainsFunc(globs, func(glob string) bool {
		ok, _ := path.Match(glob, name)
		return ok
	})
}

type workflow struct {
	On   map[string]any
	Jobs map[string]struct {
		Uses, Environment string
		Needs             []string
		Permissions       map[string]string
		With              struct{ Group string }
	}
}

// stepsThrough returns the steps of check.sh that have passed when the named jobs have passed.
func (w workflow) stepsThrough(t *testing.T, jobs []string) (steps []string) {
	t.Helper()
	for _, name := range jobs {
		job := w.Jobs[name]
		steps = append(steps, w.stepsThrough(t, job.Needs)...)
		if path.Base(job.Uses) == "check.yml" {
			steps = append(steps, outputWords(t, "bash", "scripts/check.sh", "--list", job.With.Group)...)
		} else if job.Uses != "" {
			steps = append(steps, readYAML[workflow](t, job.Uses).steps(t)...)
		}
	}
	return steps
}

func (w workflow) steps(t *testing.T) []string {
	t.Helper()
	return w.stepsThrough(t, slices.Collect(maps.Keys(w.Jobs)))
}

func expectEveryStep(t *testing.T, when string, got []string) {
	t.Helper()
	var defined []string
	for _, m := range regexp.MustCompile(`(?m)^step_(\w+)\(\)`).FindAllStringSubmatch(readFile(t, "scripts/check.sh"), -1) {
		defined = append(defined, strings.ReplaceAll(m[1], "_", "-"))
	}
	for _, step := range slices.Concat(defined, got) {
		if !slices.Contains(got, step) {
			t.Errorf("the step %s does not run %s", step, when)
		} else if !slices.Contains(defined, step) {
			t.Errorf("check.sh lists the step %s, but does not define it", step)
		}
	}
}

func TestEveryStepRunsRegularly(t *testing.T) {
	var steps []string
	for file, trigger := range map[string]string{"ci.yml": "pull_request", "long.yml": "schedule"} {
		w := readYAML[workflow](t, ".github/workflows/"+file)
		if _, ok := w.On[trigger]; ok {
			steps = append(steps, w.steps(t)...)
		}
	}
	expectEveryStep(t, "on pull requests or on a schedule", steps)
}

func TestReleaseWaitsForEveryStep(t *testing.T) {
	w := readYAML[workflow](t, ".github/workflows/release.yml")
	for name, job := range w.Jobs {
		canPublish := job.Environment != "" || len(job.Permissions) > 0
		if canPublish {
			expectEveryStep(t, "before the job "+name, w.stepsThrough(t, job.Needs))
		}
	}
}

func TestReleaseTagsBeforePublishing(t *testing.T) {
	w := readYAML[workflow](t, ".github/workflows/release.yml")
	if _, ok := w.On["push"]; ok {
		t.Error("a pushed tag starts a release, so the tag is public before the checks have passed")
	}
	for name, job := range w.Jobs {
		if job.Environment != "" && name != "tag" && !slices.Contains(job.Needs, "tag") {
			t.Errorf("the job %s does not wait for the tags", name)
		}
	}
}

// filesRunBy returns the files that the code of runner refers to.
func filesRunBy(t *testing.T, runner string, files []string) (run []string) {
	t.Helper()
	code := commentLine.ReplaceAllString(readFile(t, runner), "")
	var globs []string
	for _, r := range indirectRuns {
		if r.runner == runner && strings.Contains(code, r.code) {
			globs = append(globs, r.files)
		}
	}
	words := pathWord.FindAllString(code, -1)
	for _, file := range files {
		// A path may be relative to any directory, or start with a variable.
		named := slices.ContainsFunc(words, func(word string) bool {
			return strings.HasSuffix("/"+file, "/"+word) || strings.HasSuffix(word, "/"+file)
		})
		if matches(file, globs...) || named && runnable.MatchString(file) {
			run = append(run, file)
		}
	}
	return run
}

func TestEveryScriptAndTestFileRuns(t *testing.T) {
	files := slices.DeleteFunc(trackedFiles(t), func(file string) bool {
		return !runnable.MatchString(file) && path.Base(file) != "package.json"
	})
	reached := []string{".github/workflows/check.yml", ".github/workflows/ci.yml", ".github/workflows/release.yml", ".goreleaser.yaml"}
	for i := 0; i < len(reached); i++ {
		run := filesRunBy(t, reached[i], files)
		reached = append(reached, run...)
		files = slices.DeleteFunc(files, func(file string) bool { return slices.Contains(run, file) })
	}
	for _, file := range files {
		if runnable.MatchString(file) && !matches(file, manualScripts...) {
			t.Errorf("no workflow runs %s; run it from scripts/check.sh, or add its runner to indirectRuns", file)
		}
	}
	// With arguments, these scripts run only some of their tests.
	for _, script := range []string{"integration/applications/applications", "dashboard", "sdk-dotnet", "sdk-node", "sdk-python"} {
		if !regexp.MustCompile(`scripts/` + script + `\.sh(;|\n| &&)`).MatchString(readFile(t, "scripts/check.sh")) {
			t.Errorf("no step runs scripts/%s.sh without arguments", script)
		}
	}
}

func TestDependabotCoversEveryManifest(t *testing.T) {
	type update struct {
		Ecosystem   string `yaml:"package-ecosystem"`
		Directories []string
	}
	covered := map[string][]string{"npm": {"/sdk/node/src"}} // this manifest only sets the module type
	for _, u := range readYAML[struct{ Updates []update }](t, ".github/dependabot.yml").Updates {
		covered[u.Ecosystem] = append(covered[u.Ecosystem], u.Directories...)
	}
	ecosystems := map[string]string{"go.mod": "gomod", "package.json": "npm", "pyproject.toml": "pip", "requirements.txt": "pip"}
	for _, file := range trackedFiles(t) {
		ecosystem, ok := ecosystems[path.Base(file)]
		if ok && !slices.Contains(covered[ecosystem], path.Dir("/"+file)) {
			t.Errorf("add the directory of %s to .github/dependabot.yml", file)
		}
	}
}
