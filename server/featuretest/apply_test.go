package featuretest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// applyFixture is an empty cluster with the secret CHAT, and an administrator's client.
type applyFixture struct {
	*client.Client
	t   *testing.T
	sim *simtest.Cluster
	url string
}

const chatSecret = "http://127.0.0.1:9/do-not-export"

func newApplyFixture(t *testing.T, sim *simtest.Cluster) *applyFixture {
	t.Helper()
	s := sim.StartStandalone(withToken, withLocalWebhooks, func(cfg *server.Config) {
		cfg.SecretsKeyFile, cfg.CreateSecretsKey = filepath.Join(t.TempDir(), "key"), true
	})
	f := (&applyFixture{t: t, sim: sim, url: s.URL()}).connect(tokenA, "")
	succeeds(f.Secrets.Put(t.Context(), "CHAT", chatSecret))(t)
	return f
}

func (f *applyFixture) connect(secret, namespace string) *applyFixture {
	c := f.sim.NewClient(client.Config{Addr: f.url, Token: secret, Namespace: namespace})
	return &applyFixture{c, f.t, f.sim, f.url}
}

// apply applies the documents, and checks that the list of changes or errors matches a pattern.
func (f *applyFixture) apply(r api.ApplyRequest, want string, documents ...string) {
	f.t.Helper()
	r.Files = append(r.Files, api.ResourceFile{Path: "f", Content: strings.Join(documents, "\n---\n")})
	before := f.exportAll()
	result, err := f.Resources.Apply(f.t.Context(), r)
	var got []string
	if e, ok := errors.AsType[*client.Error](err); ok && len(e.Errors) > 0 {
		for _, x := range e.Errors {
			got = append(got, x.Error())
		}
	} else if err != nil {
		got = []string{err.Error()}
	} else {
		for _, c := range result.Changes {
			got = append(got, c.Action+" "+c.Kind+" "+c.Name)
		}
	}
	if text := strings.Join(got, "\n"); !regexp.MustCompile("^" + want + "$").MatchString(text) {
		f.t.Errorf("got:\n%s\nwant:\n%s", text, want)
	}
	if (err != nil || r.DryRun) && !slices.Equal(before, f.exportAll()) {
		f.t.Error("a dry run or a rejected request changed the cluster")
	}
}

func (f *applyFixture) exportAll() []api.ResourceFile {
	files, err := f.connect(tokenA, "").Resources.Export(f.t.Context(), true)
	mustSucceed(f.t, err)
	return files
}

func everyResource(t *testing.T) string {
	text, err := os.ReadFile("testdata/resources.yaml")
	mustSucceed(t, err)
	return string(text)
}

const (
	spareLimit = "{kind: limit, name: spare, concurrency: 1}"
	// allApplied matches the changes of everyResource in an empty cluster.
	allApplied = `((create|update) .*\n?){14}`
)

func TestExportAppliesToAnEmptyCluster(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		from, to, all := newApplyFixture(t, sim), newApplyFixture(t, sim), everyResource(t)
		from.apply(api.ApplyRequest{DryRun: true}, allApplied, all)
		from.apply(api.ApplyRequest{}, allApplied, all)
		files := from.exportAll()
		if text := fmt.Sprint(files); strings.Contains(text, chatSecret) || !strings.Contains(text, "# This comment") {
			t.Errorf("the export has a secret, or lacks the workflow's comment:\n%s", text)
		}
		to.apply(api.ApplyRequest{Files: files}, allApplied)
		other := to.connect(createToken(t, to.Client, "other", job.RoleBinding{Role: "admin", Namespace: "*"}).Secret, "")
		for _, f := range []*applyFixture{from, to, other} {
			f.apply(api.ApplyRequest{Files: files, DryRun: true}, "")
			f.apply(api.ApplyRequest{DryRun: true}, "", all)
		}
	})
}

func TestResourceSchemaMatchesFiles(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f, all := newApplyFixture(t, sim), everyResource(t)
		f.apply(api.ApplyRequest{}, allApplied, all)
		for _, file := range f.exportAll() {
			all += "---\n" + file.Content
		}
		s, err := jsonschema.NewCompiler().Compile("../../api/resources.schema.json")
		mustSucceed(t, err)
		documents, err := yamldoc.Read([]byte(all+"---\n{workflow: plain, steps: [{job: echo}]}"), yamldoc.DefaultLimits())
		mustSucceed(t, err)
		for _, d := range documents {
			var v map[string]any
			mustSucceed(t, json.Unmarshal(yamldoc.AppendJSON(nil, d.Content[0]), &v))
			if err := s.Validate(v); err != nil {
				t.Errorf("%v: %v", v, err)
			}
			if v["typo"] = true; s.Validate(v) == nil {
				t.Errorf("the schema accepts %v", v)
			}
		}
	})
}

func TestApplyReportsEveryErrorWithItsLine(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f := newApplyFixture(t, sim)
		f.apply(api.ApplyRequest{}, `f:3: limit spare is already defined at f:1
f:5: unknown kind "cron".*
f:10: namespace n: quotas/agnets .*
f:16: workflow w: .*
f:25: schedule s: template/payload.*
f:27: alert a: .*"missing".*`,
			spareLimit, spareLimit, "kind: cron",
			"kind: namespace\nname: n\nquotas:\n  agnets: 1",
			"kind: workflow\nname: w\nsteps:\n  - job: echo\n    timout: 1s",
			"{kind: type, name: t, schema: {required: [to]}}",
			"kind: schedule\nname: s\nexpressions: '@daily'\ntemplate:\n  type: t\n  payload: {}",
			"{kind: alert, name: a, channel: missing}")
	})
}

func TestPruneDeletesOnlyItsOwnSet(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f, a, b := newApplyFixture(t, sim), api.ApplyRequest{Set: "a", Prune: true}, api.ApplyRequest{Set: "b", Prune: true}
		const typeB = "{kind: type, name: b}"
		f.apply(api.ApplyRequest{}, "create limit spare\ncreate type manual", spareLimit, "{kind: type, name: manual}")
		f.apply(b, "create type b", typeB)
		f.apply(a, allApplied, everyResource(t))
		f.apply(a, ".*define no resources.*", "# empty")
		f.apply(a, "f: the file is empty.*", "")
		f.apply(a, `adopt limit spare(\ndelete .*){14}`, spareLimit)
		f.apply(a, "", spareLimit)
		if files := f.exportAll(); len(files) != 2 || strings.Count(fmt.Sprint(files), "kind:") != 3 {
			t.Errorf("want one limit and two types, got %v", files)
		}
		f.apply(b, ".*the set default/a manages it.*", typeB, spareLimit)
		f.apply(api.ApplyRequest{Set: "b", TakeOver: true}, "adopt limit spare", spareLimit)

		// A resource that is deleted and created again by hand belongs to no set.
		mustSucceed(t, f.Types.Delete(t.Context(), "b", client.Precondition{}))
		f.apply(api.ApplyRequest{}, "create type b", typeB)
		f.apply(b, "", spareLimit)
	})
}

func TestPruneRejectsHarmfulDeletions(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f := newApplyFixture(t, sim)
		_, err := f.Submit(t.Context(), api.Submission{Type: "kept", Queue: "kept"})
		mustSucceed(t, err)
		for i, c := range []struct{ managed, manual, want string }{
			{"{kind: queue, name: kept, retention: {completed: 90d}}", "", "can delete finished jobs"},
			{"{kind: type, name: kept, retention: {completed: 90d}}", "", "can delete finished jobs"},
			{"{kind: settings, retention_completed: 90d}", "", "can delete finished jobs"},
			{"{kind: namespace, name: a}", "{kind: limit, namespace: a, name: x, weight: 2}", "still has 1 limit"},
			{"{kind: namespace, name: b}", "{kind: identity, name: x, roles: [{role: viewer, namespace: b}]}", "identity x still uses it"},
			{"{workflow: child, steps: [{job: echo}]}", "{workflow: parent, steps: [{workflow: child}]}", "workflow parent still uses it"},
			{"{kind: identity, name: r, roles: [{role: operator, namespace: default}]}", "{kind: schedule, name: s, expressions: '@yearly', run_as: r, template: {type: t}}", "schedule s still uses it"},
		} {
			set := api.ApplyRequest{Set: fmt.Sprint("set", i), Prune: true}
			f.apply(set, "(create|update) .*", c.managed)
			if c.manual != "" {
				f.apply(api.ApplyRequest{}, "create .*", c.manual)
			}
			f.apply(set, "prune: .*"+c.want+".*", spareLimit)
		}
		f.apply(api.ApplyRequest{}, ".*omitting retention_completed.*", "{kind: settings, max_lost: 1}")
		f.apply(api.ApplyRequest{}, "update settings \nupdate queue kept\nupdate type kept",
			"{kind: settings, retention_completed: null}", "{kind: queue, name: kept, retention: null}", "{kind: type, name: kept, retention: null}")
	})
}

func TestApplyUsesTheCallersRoles(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		root, set := newApplyFixture(t, sim), api.ApplyRequest{Set: "main", Prune: true}
		admin := root.connect(createToken(t, root.Client, "ci", job.RoleBinding{Role: "admin", Namespace: "*"}).Secret, "")
		const team = "{kind: namespace, name: team}"
		admin.apply(set, "create namespace team\nupdate identity ci\ncreate limit spare",
			team, spareLimit, "{kind: identity, name: ci, roles: [{role: admin, namespace: '*'}, {role: viewer, namespace: team}]}")
		admin.apply(set, "prune: .*your own admin role.*", team)
		admin.apply(set, "f:1: .*your own admin role.*", "{kind: identity, name: ci}", spareLimit)

		tenant := root.connect(createToken(t, root.Client, "tenant", job.RoleBinding{Role: "operator", Namespace: "team"}).Secret, "team")
		tenant.apply(set, "create type own", "{kind: type, name: own}") // a different set, because the namespace differs
		tenant.apply(api.ApplyRequest{DryRun: true}, `(f:.* but you selected .*"team".*\n?){3}`,
			"{kind: settings}", "{kind: identity, name: tenant}", "{kind: limit, namespace: default, name: spare, concurrency: 1}")
		root.withRole("other", "operator", "default").
			apply(api.ApplyRequest{DryRun: true}, `(f:.* lacks the .*\n?){2}`, "{kind: settings}", "{kind: identity, name: tenant}")
		if _, err := tenant.Resources.Export(t.Context(), true); err == nil {
			t.Error("a tenant exported the whole cluster")
		}
		if files, err := tenant.Resources.Export(t.Context(), false); err != nil || len(files) != 1 {
			t.Errorf("want only the tenant's type, got %v, %v", files, err)
		}
	})
}

func TestLargeResourcesSurviveAnExport(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		from, to := newApplyFixture(t, sim), newApplyFixture(t, sim)
		const schedule = `{"kind":"schedule","name":%q,"expressions":"@yearly","template":{"type":"x","payload":[%s]}}`
		documents := []string{
			fmt.Sprintf(schedule, "values", strings.Repeat("0,", 260_000)+"0"),
			fmt.Sprintf(schedule, "escapes", `"`+strings.Repeat("<", 200_000)+`"`),
			"{workflow: w, steps: [{job: x, with: {a: [" + strings.Repeat("0,", 21_000) + "0]}}]}",
		}
		from.apply(api.ApplyRequest{}, `(create .*\n?){3}`, documents...)
		to.apply(api.ApplyRequest{Files: from.exportAll()}, `(create .*\n?){3}`)
		to.apply(api.ApplyRequest{}, "", documents...)
	})
}

func TestApplyAuditsEachResourceInItsNamespace(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		root := newApplyFixture(t, sim)
		root.apply(api.ApplyRequest{Set: "main"}, `(create .*\n?){3}`, "{kind: namespace, name: team}", "{kind: identity, name: vic}", spareLimit)
		secret := createToken(t, root.Client, "tenant", job.RoleBinding{Role: "admin", Namespace: "team"}).Secret
		request := api.ApplyRequest{Files: []api.ResourceFile{{Content: "{kind: identity, name: vic}\n---\n{kind: type, name: x, namespace: team}"}}}
		neighbor := createToken(t, root.Client, "neighbor", job.RoleBinding{Role: "admin", Namespace: "default"}).Secret
		_, err := root.connect(neighbor, "").Resources.Apply(t.Context(), request)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != http.StatusForbidden || len(e.Errors) != 2 {
			t.Errorf("want status 403 and two problems, got %v", err)
		}
		var got []string
		for e, err := range root.Audit.List(t.Context(), client.AuditOptions{Namespace: "*"}) {
			mustSucceed(t, err)
			if e.Result == job.AuditDenied {
				got = append(got, e.Namespace+": denied "+e.Target)
			} else if e.Action == "applyResources" {
				got = append(got, e.Namespace+": "+e.Subject+" set="+e.Changes[0].Added[0])
			}
		}
		slices.Sort(got)
		want := []string{
			": denied /v1/identities/vic", ": identity vic set=default/main", ": namespace team set=default/main",
			"default: limit spare set=default/main", "team: denied /v1/types/x",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		_, err = root.connect(secret, "").Resources.Apply(t.Context(), request)
		if e, ok := errors.AsType[*client.Error](err); !ok || !strings.Contains(e.Hint, "--namespace") {
			t.Errorf("want a hint to select a namespace, got %v", err)
		}
	})
}

func TestApplyWarnsIfAnAlertOmitsClusterConditions(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		root := newApplyFixture(t, sim)
		ci := root.connect(createToken(t, root.Client, "ci", job.RoleBinding{Role: "operator", Namespace: "default"}).Secret, "")
		check := func(f *applyFixture, want bool, text string) {
			result, err := f.Resources.Apply(t.Context(), api.ApplyRequest{Files: []api.ResourceFile{{Content: text}}})
			mustSucceed(t, err)
			if strings.Contains(fmt.Sprint(result), "node_down") != want {
				t.Errorf("%s: got %v, want a warning: %t", text, result, want)
			}
		}
		check(root, false, "{kind: channel, name: c, type: webhook, url: 'http://127.0.0.1:9/'}\n---\n{kind: alert, name: a, channel: c}")
		check(ci, true, "{kind: alert, name: b, channel: c}")
		check(ci, true, "{kind: channel, name: c, type: webhook, url: 'http://127.0.0.1:9/other'}")
	})
}

func TestPruneKeepsWhatUnfinishedRunsNeed(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f, set := newApplyFixture(t, sim), api.ApplyRequest{Set: "main", Prune: true}
		f.apply(set, `(create .*\n?){3}`, "{kind: identity, name: old, roles: [{role: operator, namespace: default}]}",
			"{workflow: child, steps: [{job: echo}]}", "{workflow: parent, run_as: old, steps: [{delay: 1h}, {workflow: child}]}")
		_, err := f.Runs.Start(t.Context(), "parent", nil, client.RunOptions{})
		mustSucceed(t, err)
		f.apply(set, "prune: workflow child: run 1 .*\nprune: identity old: run 1 .*", "{workflow: parent, steps: [{delay: 1h}]}")
	})
}

func TestApplyWarnsAboutAMissingChildWorkflow(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		file := api.ResourceFile{Path: "flows/parent.yaml", Content: "{workflow: parent, steps: [{workflow: child}]}"}
		result, err := newApplyFixture(t, sim).Resources.Apply(t.Context(), api.ApplyRequest{Files: []api.ResourceFile{file}, DefaultKind: "workflow"})
		mustSucceed(t, err)
		if got := result.Changes[0].Warnings; !slices.Contains(got, "workflow parent uses workflow child, which does not exist") {
			t.Errorf("warnings = %q", got)
		}
	})
}

func TestResourcesKeepTheirAuthorsRoles(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		from, to := newApplyFixture(t, sim), newApplyFixture(t, sim)
		eve := from.connect(createToken(t, from.Client, "eve", job.RoleBinding{Role: "operator", Namespace: "default"}).Secret, "")
		from.apply(api.ApplyRequest{}, "create channel c", "{kind: channel, name: c, type: webhook, url: 'http://127.0.0.1:9/'}")
		documents := []string{
			"{workflow: w, steps: [{job: echo}]}",
			"{kind: schedule, name: s, expressions: '@yearly', template: {type: echo}}",
			"{kind: alert, name: a, channel: c}",
		}
		eve.apply(api.ApplyRequest{}, `(create .*\n?){3}`, documents...)
		files := from.exportAll()
		if text := fmt.Sprint(files); strings.Count(text, "run_as: eve") != len(documents) {
			t.Errorf("the export omits the author:\n%s", text)
		}
		to.apply(api.ApplyRequest{Files: files}, `(create .*\n?){5}`)
		to.apply(api.ApplyRequest{Files: files}, "")
		from.apply(api.ApplyRequest{Files: files, DryRun: true}, "")
		from.apply(api.ApplyRequest{}, "", documents...)

		// Applying the files repairs resources whose author has lost all roles.
		from.apply(api.ApplyRequest{}, "update identity eve", "{kind: identity, name: eve}")
		from.apply(api.ApplyRequest{}, `(update .*\n?){3}`, documents...)
		from.apply(api.ApplyRequest{}, "", documents...)
	})
}

func TestPruneKeepsWhatOldChildVersionsNeed(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f, set := newApplyFixture(t, sim), api.ApplyRequest{Set: "main", Prune: true}
		const parent = "{workflow: parent, steps: [{workflow: child, version: 1}, {workflow: child, version: 9}]}"
		f.apply(set, `(create .*\n?){3}`, parent, "{workflow: child, steps: [{workflow: leaf}]}", "{workflow: leaf, steps: [{job: echo}]}")
		f.apply(set, "prune: workflow leaf: workflow parent still uses it.*", parent, "{workflow: child, allow_old_versions: true, steps: [{job: echo}]}")
	})
}

func TestExportOfAPayloadBeyondTheYAMLLimits(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f := newApplyFixture(t, sim)
		f.apply(api.ApplyRequest{}, "create schedule s",
			`{"kind":"schedule","name":"s","expressions":"@yearly","template":{"type":"t","payload":[`+strings.Repeat("1e-200,", 2500)+`0]}}`)
		f.apply(api.ApplyRequest{Files: f.exportAll()}, "")
	})
}

func TestApplyNeverShortensRetentionByAccident(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f, plain := newApplyFixture(t, sim), api.ApplyRequest{}
		j, err := f.Submit(t.Context(), api.Submission{Type: "t", Queue: "q"})
		mustSucceed(t, err)
		_, err = f.Jobs.Cancel(t.Context(), j.ID, "")
		mustSucceed(t, err)
		const shorter, exemption = "{kind: settings, retention_cancelled: 1h}", "{kind: type, name: t, retention: {cancelled: 90d}}"
		f.apply(plain, "retention: cancelled jobs of type t .*", shorter, exemption)
		f.apply(plain, "create type t", exemption)
		f.apply(plain, "update settings ", shorter, exemption)
		f.apply(plain, "update settings ", "{kind: settings, retention_cancelled: 1h, artifact_retention: 90d}")
		f.apply(plain, ".*omitting artifact_retention .*", shorter)

		for _, resource := range []string{"kind: queue\nname: q", "kind: type\nname: t", "kind: namespace\nname: n"} {
			f.apply(plain, "(create|update) .*", resource+"\nretention: {completed: 30d, cancelled: 90d}")
			f.apply(plain, ".*omitting retention.cancelled .*", resource+"\nretention: {completed: 30d}")
			f.apply(plain, ".*omitting retention .*", resource+"\nretention:")
			f.apply(plain, "update .*", resource+"\nretention: {completed: 30d, cancelled: null}")
		}
	})
}

func TestCancelledApplyLeavesNoResourceOutsideItsSet(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		// A standalone node would finish the request before any virtual time has passed.
		sim.Start(2, withToken)
		f := (&applyFixture{t: t, sim: sim, url: sim.Leader().URL()}).connect(tokenA, "")
		set := api.ApplyRequest{Set: "main", Prune: true}
		many := set
		for i := range 20 {
			many.Files = append(many.Files, api.ResourceFile{Path: "f", Content: fmt.Sprintf("{kind: type, name: t%03d}", i)})
		}
		for range 6 {
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() {
				defer cancel()
				_, _ = f.Resources.Apply(ctx, many)
			})
			for ctx.Err() == nil {
				if _, err := f.Types.Get(ctx, "t001"); err == nil {
					cancel()
				}
			}
			wg.Wait()
			settle()
			if _, err := f.Types.Get(t.Context(), "t019"); err == nil {
				t.Fatal("the request finished before it was cancelled")
			}
			f.apply(set, "(?s).*delete type t000", spareLimit)
			if files := f.exportAll(); len(files) != 1 {
				t.Fatalf("pruning left these resources: %v", files)
			}
		}
	})
}
