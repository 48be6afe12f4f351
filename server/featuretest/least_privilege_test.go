package featuretest_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/simtest"
)

func (f *applyFixture) withRole(name, role, namespace string) *applyFixture {
	return f.connect(createToken(f.t, f.Client, name, job.RoleBinding{Role: role, Namespace: namespace}).Secret, "")
}

func TestBackupRoleGainsNoCredentials(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		root, ctx := newApplyFixture(t, sim), t.Context()
		root.apply(api.ApplyRequest{}, `.*must be \* for the backup role.*`, "{kind: identity, name: b, roles: [{role: backup, namespace: default}]}")
		node := newRawClient(t, sim, sim.Running()[0]).as(tokenA)
		admin := createToken(t, root.Client, "ann", job.RoleBinding{Role: "admin", Namespace: "*"})
		node.want(http.MethodPut, "/dashboard/session", `{"token":"`+tokenA+`"}`, http.StatusOK, "")
		node.want(http.MethodPost, "/v1/join-tokens", `{}`, http.StatusCreated, "")
		node.want(http.MethodPost, "/v1/jobs", `{"type":"t"}`, http.StatusCreated, "")
		succeeds(root.WatchTokens.Create(ctx, api.WatchTokenRequest{Job: 1}))(t)

		var file bytes.Buffer
		succeeds(root.withRole("offsite", "backup", "*").Cluster.BackupTo(ctx, &file, nil))(t)
		r := succeeds(zstd.NewReader(&file, zstd.WithDecoderConcurrency(1)))(t)
		defer r.Close()
		content := string(succeeds(io.ReadAll(r))(t))
		for text, want := range map[string]bool{admin.ID: true, "orr_": false, tokenA: false, chatSecret: false} {
			if strings.Contains(content, text) != want {
				t.Errorf("the backup contains %q: %v", text, !want)
			}
		}
		settle()
		node.want(http.MethodGet, "/v1/audit?identity=offsite", "", http.StatusOK, "createBackup")
	})
}

func TestViewerDiff(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		root, all := newApplyFixture(t, sim), everyResource(t)
		everywhere, local := root.withRole("everywhere", "viewer", "*"), root.withRole("local", "viewer", "default")
		diff, prune := api.ApplyRequest{DryRun: true}, api.ApplyRequest{DryRun: true, Set: "main", Prune: true}
		everywhere.apply(prune, `((create|update) .*\n?){13}`, all) // all but the identity
		everywhere.apply(api.ApplyRequest{}, `.*lacks the "operate" permission.*`, spareLimit)

		root.apply(api.ApplyRequest{Set: "main"}, `(?s).*create identity gone.*`, all, spareLimit, "{kind: identity, name: gone}", "{kind: namespace, name: old}")
		root.withRole("eve", "operator", "default").create(echoWorkflow, looseSchedule)
		everywhere.apply(prune, "delete limit spare\ndelete namespace old", all)
		r := succeeds(everywhere.Resources.Apply(t.Context(), api.ApplyRequest{Files: root.exportAll(), DryRun: true}))(t)
		if len(r.Changes) > 0 || !strings.Contains(fmt.Sprint(r.Warnings), "identities were not compared") {
			t.Errorf("the diff of an export is %+v", r)
		}

		// No result depends on what the viewer cannot read.
		for _, document := range []string{"{kind: settings}", "{kind: namespace, name: billing}", "{kind: type, name: t, namespace: billing}", "{kind: type, name: t, namespace: none}"} {
			local.apply(diff, `.*lacks the "view" permission.*`, document)
		}
		for _, identity := range []string{"eve", "gone", "unknown"} {
			local.apply(diff, "create workflow probe", "{workflow: probe, run_as: "+identity+", steps: [{job: echo}]}")
		}
		root.apply(api.ApplyRequest{Set: "private"}, "create type d", "{kind: type, name: d, namespace: billing}")
		billing := createToken(t, root.Client, "billing", job.RoleBinding{Role: "viewer", Namespace: "billing"})
		root.connect(billing.Secret, "billing").apply(prune, ".*the set of another namespace manages it.*", "{kind: type, name: d}")
		root.apply(api.ApplyRequest{Set: "wide"}, "create type a\ncreate type b", "{kind: type, name: a}", "{kind: type, name: b, namespace: billing}")
		local.apply(api.ApplyRequest{DryRun: true, Set: "wide", Prune: true}, "create type c\ndelete type a", "{kind: type, name: c}")
	})
}

func TestTokenUseIsRecorded(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		time.Sleep(58 * time.Minute) // virtual time starts on the hour
		node := sim.StartStandalone(withToken)
		issue := func(name, role string) string {
			return createToken(t, node.Client, name, job.RoleBinding{Role: role, Namespace: "default"}).Secret
		}
		start := time.Now()
		issue("unused", "viewer")
		c := newRawClient(t, sim, node).as(issue("request", "viewer"))
		c.want(http.MethodGet, "/v1/jobs", "", http.StatusOK, "")
		handle := func(a *agent.Agent) {
			agent.Handle(a, "t", func(context.Context, *agent.Job[job.JSON]) (bool, error) { return true, nil })
		}
		connected := sim.StartAgent(agent.Config{Token: issue("connected", "agent")}, handle)
		mustSucceed(t, sim.StartAgent(agent.Config{Token: issue("stopped", "agent")}, handle).Stop())
		time.Sleep(time.Minute)
		c.want(http.MethodGet, "/v1/jobs", "", http.StatusOK, "") // not recorded, because it is in the same hour
		time.Sleep(90 * time.Second)
		mustSucceed(t, connected.Stop())
		node.Crash()
		node.Start()

		minutes := map[string]float64{}
		for token, err := range node.Client.Tokens.List(t.Context(), "") {
			if mustSucceed(t, err); token.LastUsedAt != 0 {
				minutes[token.Identity] = token.LastUsedAt.Time().Sub(start).Round(time.Minute).Minutes()
			}
		}
		if got, want := fmt.Sprint(minutes), "map[connected:2 request:0 stopped:0]"; got != want {
			t.Errorf("minutes until the last use: got %s, want %s", got, want)
		}
	})
}
