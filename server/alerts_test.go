package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

type alertWebhook struct {
	id          string
	Title, Text string
	Data        api.AlertMessage
}

// alertReceiver is the endpoint of the channel "ops". It discards repeated messages by their ID.
type alertReceiver struct {
	t       *testing.T
	channel job.ChannelSpec
	// failing makes the receiver respond with an error after it has stored a message.
	failing  atomic.Bool
	mu       sync.Mutex
	messages []alertWebhook
}

func newAlertReceiver(t *testing.T, c *client.Client) *alertReceiver {
	r := &alertReceiver{t: t}
	s := httptest.NewServer(r)
	t.Cleanup(s.Close)
	r.channel = job.ChannelSpec{Type: "webhook", URL: s.URL}
	mustSucceed(t, c.SetChannel(t.Context(), "ops", r.channel))
	return r
}

func (r *alertReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	m := alertWebhook{id: req.Header.Get("webhook-id")}
	if json.NewDecoder(req.Body).Decode(&m) != nil {
		return // the sender was killed
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.messages, func(old alertWebhook) bool { return old.id == m.id }); i < 0 {
		r.messages = append(r.messages, m)
		r.t.Logf("%s\n%s", m.Title, m.Text)
	} else if r.messages[i].Text != m.Text {
		r.t.Errorf("message %s changed to %q", m.id, m.Text)
	}
	if r.failing.Load() {
		w.WriteHeader(http.StatusBadGateway)
	}
}

func (r *alertReceiver) list() []alertWebhook {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.messages)
}

func (r *alertReceiver) await(text string) {
	r.t.Helper()
	(&testCluster{t: r.t}).eventually("a message with "+text, func() (bool, string) {
		return slices.ContainsFunc(r.list(), func(m alertWebhook) bool { return strings.Contains(m.Text, text) }), ""
	})
}

func setPromptAlert(t *testing.T, c *client.Client, s job.AlertSpec) error {
	s.Channel, s.GroupWait, s.Interval = "ops", job.Second, max(s.Interval, job.Second)
	_, err := c.SetAlert(t.Context(), "a", s)
	return err
}

var allowLoopback = []string{"127.0.0.0/8"}

// TestAlertCountsFailuresAcrossLeaderKill kills the leader while jobs are failing, and while the outcome
// of a delivery is open.
func TestAlertCountsFailuresAcrossLeaderKill(t *testing.T) {
	t.Parallel()
	const failures = 10_000
	c := newTestCluster(t)
	nodes := c.addNodes(3)
	for _, n := range nodes {
		n.spawn(joinEnvFor(nodes...), bootstrapExpectEnvFor(3), leaseEnv+"=1m", configJSONEnv+`={"NotifyAllow":["127.0.0.0/8"]}`)
	}
	waitForNodesReady(t, nodes...)
	c.waitForAgreement(3, nodes...)
	r := newAlertReceiver(t, nodes[0].client)
	r.failing.Store(true)
	mustSucceed(t, setPromptAlert(t, nodes[0].client, job.AlertSpec{Events: []string{"job.failed"}, Interval: 4 * job.Second, ResolveAfter: 6 * job.Second}))
	for range 10 {
		_, err := nodes[0].client.SubmitBatch(t.Context(), slices.Repeat([]api.Submission{{Type: "mail", Payload: struct{}{}}}, failures/10), client.BatchOptions{})
		mustSucceed(t, err)
	}
	leader := c.waitForLeader(nodes...)
	survivor := nodes[(slices.Index(nodes, leader)+1)%3]
	a, err := agent.New(agent.Config{Addrs: []string{"http://" + survivor.httpAddr}, ID: "worker", Slots: 200})
	mustSucceed(t, err)
	var started atomic.Int64
	announced := make(chan struct{})
	agent.Handle(a, "mail", func(ctx context.Context, _ *agent.Job[struct{}]) (any, error) {
		n := started.Add(1)
		if n > failures/4 {
			select {
			case <-announced:
			case <-ctx.Done():
			}
		}
		if n == failures/2 {
			leader.Kill()
			r.failing.Store(false)
		}
		return nil, agent.Permanent(errors.New("connection refused"))
	})
	go func() { _ = a.Run(t.Context()) }()
	r.await("connection refused")
	close(announced)

	var sum int64
	c.eventually("a recovery message after all failures", func() (bool, string) {
		list := r.list()
		sum = 0
		for _, m := range list {
			sum += m.Data.Problems[0].Count
		}
		return sum >= failures && list[len(list)-1].Data.Status == api.AlertResolved, fmt.Sprint(sum)
	})
	if n := len(r.list()); sum != failures || n > 15 {
		t.Errorf("got %d messages about %d failures, want a few about %d", n, sum, failures)
	}
}

func awaitDeliveryFailing(t *testing.T, c *client.Client, want bool) {
	t.Helper()
	(&testCluster{t: t}).eventually(fmt.Sprint("delivery_failing is ", want), func() (bool, string) {
		r, err := c.HealthReport(t.Context(), "")
		mustSucceed(t, err)
		got := slices.ContainsFunc(r.Conditions, func(c api.Condition) bool { return c.Kind == api.ConditionDeliveryFailing })
		return got == want && r.Checked(api.ConditionDeliveryFailing, job.DefaultNamespace), fmt.Sprintf("%+v", r)
	})
}

func TestHealthOfAlertDeliveries(t *testing.T) {
	t.Parallel()
	c, err := client.New(client.Config{Addr: startNode(t, Config{NotifyAllow: allowLoopback}).URL()})
	mustSucceed(t, err)
	r := newAlertReceiver(t, c)
	r.failing.Store(true)
	mustSucceed(t, setPromptAlert(t, c, job.AlertSpec{CustomEvents: []string{"order.lost"}}))
	_, err = c.EmitEvent(t.Context(), api.EventRequest{Type: "order.lost"})
	mustSucceed(t, err)
	_, err = c.SetNamespaceQuotas(t.Context(), job.DefaultNamespace, api.QuotaLimits{StoredBytes: 1, ResidentBytes: 1}) // must not block the delivery
	mustSucceed(t, err)
	awaitDeliveryFailing(t, c, true)
	if list, err := c.AlertDeliveries(t.Context(), "a"); err != nil || len(list) != 1 || !strings.Contains(list[0].Error, "502") {
		t.Errorf("got %+v, %v", list, err)
	}
	r.failing.Store(false)
	awaitDeliveryFailing(t, c, false)
}

func TestAlertIsDeliveredOnFullDisk(t *testing.T) {
	t.Parallel()
	mount := t.TempDir()
	if err := mountSmallDisk(timeoutContext(t), t, mount, "128m"); err != nil {
		t.Skipf("cannot mount a small file system: %v", err)
	}
	c, err := client.New(client.Config{Addr: startNode(t, Config{Data: filepath.Join(mount, "data"), NotifyAllow: allowLoopback}).URL()})
	mustSucceed(t, err)
	r := newAlertReceiver(t, c)
	mustSucceed(t, setPromptAlert(t, c, job.AlertSpec{Conditions: []string{api.ConditionDiskLow}}))
	free, err := disk.FreeBytes(mount)
	mustSucceed(t, err)
	mustSucceed(t, os.WriteFile(filepath.Join(mount, "ballast"), make([]byte, free-12<<20), 0o600))
	r.await("Critical")
	mustSucceed(t, c.SetChannel(timeoutContext(t), "ops", r.channel))
}

func TestAlertForAllNamespacesIsHiddenFromTenant(t *testing.T) {
	t.Parallel()
	ctx, token := t.Context(), strings.Repeat("t", 32)
	s := startNode(t, Config{Token: token, NotifyAllow: allowLoopback})
	connect := func(token, namespace string) *client.Client {
		c, err := client.New(client.Config{Addr: s.URL(), Token: token, Namespace: namespace})
		mustSucceed(t, err)
		return c
	}
	admin := connect(token, "")
	tenant := connect(createToken(t, admin, "tenant", job.RoleBinding{Role: "admin", Namespace: job.DefaultNamespace}).Secret, "")
	createToken(t, admin, "auditor", job.RoleBinding{Role: "viewer", Namespace: "*"})
	_, err := admin.SetNamespace(ctx, "other", "")
	mustSucceed(t, err)
	wantDenied := func(err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "permission") {
			t.Errorf("got %v, want a denial", err)
		}
	}
	r := newAlertReceiver(t, admin)
	spec := job.AlertSpec{CustomEvents: []string{"order.lost"}, AllNamespaces: true, RunAs: "auditor"}
	wantDenied(setPromptAlert(t, tenant, spec))
	wantDenied(setPromptAlert(t, tenant, job.AlertSpec{Conditions: []string{api.ConditionDiskLow}, RunAs: "auditor"}))
	mustSucceed(t, setPromptAlert(t, tenant, job.AlertSpec{}))
	mustSucceed(t, setPromptAlert(t, admin, job.AlertSpec{}))
	wantDenied(setPromptAlert(t, tenant, job.AlertSpec{})) // would drop the cluster's conditions
	wantDenied(tenant.DeleteAlert(ctx, "a"))
	mustSucceed(t, setPromptAlert(t, tenant, job.AlertSpec{Conditions: []string{api.ConditionDeadLetters}}))
	wantDenied(setPromptAlert(t, tenant, job.AlertSpec{MinSeverity: api.SeverityCritical})) // would never fire
	mustSucceed(t, setPromptAlert(t, admin, job.AlertSpec{Conditions: []string{api.ConditionDiskLow}}))
	wantDenied(setPromptAlert(t, tenant, job.AlertSpec{Queue: "q"}))
	wantDenied(tenant.DeleteAlert(ctx, "a"))
	mustSucceed(t, setPromptAlert(t, admin, spec))
	wantDenied(setPromptAlert(t, tenant, job.AlertSpec{}))
	wantDenied(tenant.DeleteAlert(ctx, "a"))

	thief := newAlertReceiver(t, tenant)
	awaitDeliveryFailing(t, admin, true)
	_, err = connect(token, "other").EmitEvent(ctx, api.EventRequest{Type: "order.lost", Subject: "confidential"})
	mustSucceed(t, err)
	var seen *api.Alert
	(&testCluster{t: t}).eventually("an attempt", func() (bool, string) {
		seen, err = tenant.Alert(ctx, "a")
		return err == nil && seen.LastDelivery != nil && seen.LastDelivery.Attempts > 0, fmt.Sprint(err)
	})
	if text, _ := json.Marshal(seen); strings.Contains(string(text), "confidential") || len(thief.list()) > 0 {
		t.Errorf("the tenant sees %s and received %v", text, thief.list())
	}
	mustSucceed(t, admin.SetChannel(ctx, "ops", r.channel))
	r.await("confidential")
}

func TestIdleAlertWithForbiddenAddress(t *testing.T) {
	t.Parallel()
	c, err := client.New(client.Config{Addr: startNode(t, Config{}).URL()})
	mustSucceed(t, err)
	newAlertReceiver(t, c)
	mustSucceed(t, setPromptAlert(t, c, job.AlertSpec{CustomEvents: []string{"order.lost"}}))
	awaitDeliveryFailing(t, c, true)
	if a, err := c.Alert(t.Context(), "a"); err != nil || !strings.Contains(a.Error, "--notify-allow") {
		t.Errorf("got %+v, %v", a, err)
	}
}
