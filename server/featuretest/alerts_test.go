package featuretest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

type alertWebhook struct {
	id          string
	Title, Text string
	Data        api.AlertMessage
}

// alertReceiver is the endpoint of the channel "ops". It discards repeated messages by their ID.
type alertReceiver struct {
	t       *testing.T
	sim     *simtest.Cluster
	channel job.ChannelSpec
	// failing makes the receiver respond with an error after it has stored a message.
	failing  atomic.Bool
	mu       sync.Mutex
	messages []alertWebhook
}

func newAlertReceiver(t *testing.T, sim *simtest.Cluster, c *client.Client) *alertReceiver {
	r := &alertReceiver{t: t, sim: sim}
	s := sim.Host.StartServer(t, r)
	r.channel = job.ChannelSpec{Type: "webhook", URL: s.URL}
	succeeds(c.Channels.Put(t.Context(), "ops", r.channel))(t)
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
	} else if !reflect.DeepEqual(r.messages[i].Data, m.Data) { // the text links to the current leader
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
	r.sim.Eventually("a message with "+text, func() error {
		list := r.list()
		return errUnless(slices.ContainsFunc(list, func(m alertWebhook) bool { return strings.Contains(m.Text, text) }), list)
	})
}

func setPromptAlert(t *testing.T, c *client.Client, s job.AlertSpec) error {
	s.Channel, s.GroupWait, s.Interval = "ops", job.Second, max(s.Interval, job.Second)
	_, err := c.Alerts.Put(t.Context(), "a", s)
	return err
}

// TestAlertCountsFailuresAcrossLeaderKill kills the leader while jobs are failing, and while the outcome
// of a delivery is open.
func TestAlertCountsFailuresAcrossLeaderKill(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		failures := testenv.NormalOrLong[int64](200, 10_000)
		nodes := sim.Start(3, withLocalWebhooks)
		r := newAlertReceiver(t, sim, nodes[0].Client)
		r.failing.Store(true)
		mustSucceed(t, setPromptAlert(t, nodes[0].Client, job.AlertSpec{Events: []string{"job.failed"}, Interval: 4 * job.Second, ResolveAfter: 6 * job.Second}))
		for range 10 {
			_, err := nodes[0].Client.SubmitBatch(t.Context(), slices.Repeat([]api.Submission{{Type: "mail", Payload: struct{}{}}}, int(failures/10)), client.BatchOptions{})
			mustSucceed(t, err)
		}
		leader := sim.Leader()
		var started atomic.Int64
		announced, halfway := make(chan struct{}), make(chan struct{})
		sim.StartAgent(agent.Config{Addrs: []string{leader.Others()[0].URL()}, Slots: 20}, func(a *agent.Agent) {
			agent.Handle(a, "mail", func(ctx context.Context, _ *agent.Job[struct{}]) (any, error) {
				n := started.Add(1)
				if n > failures/4 {
					select {
					case <-announced:
					case <-ctx.Done():
					}
				}
				if n == failures/2 {
					close(halfway)
				}
				return nil, agent.Permanent(errors.New("connection refused"))
			})
		})
		r.await("connection refused")
		close(announced)
		receive(t, halfway)
		leader.Crash()
		r.failing.Store(false)

		var sum int64
		sim.Eventually("a recovery message after all failures", func() error {
			list := r.list()
			sum = 0
			for _, m := range list {
				sum += m.Data.Problems[0].Count
			}
			return errUnless(sum >= failures && list[len(list)-1].Data.Status == api.AlertResolved, sum)
		})
		if n := len(r.list()); sum != failures || n > 15 {
			t.Errorf("got %d messages about %d failures, want a few about %d", n, sum, failures)
		}
	})
}

func awaitDeliveryFailing(t *testing.T, sim *simtest.Cluster, c *client.Client, want bool) {
	t.Helper()
	sim.Eventually(fmt.Sprint("delivery_failing is ", want), func() error {
		r, err := c.Monitoring.Health(t.Context(), "")
		mustSucceed(t, err)
		got := slices.ContainsFunc(r.Conditions, func(c api.Condition) bool { return c.Kind == api.ConditionDeliveryFailing })
		return errUnless(got == want && r.Checked(api.ConditionDeliveryFailing, job.DefaultNamespace), r)
	})
}

func TestHealthOfAlertDeliveries(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone(withLocalWebhooks).Client
		r := newAlertReceiver(t, sim, c)
		r.failing.Store(true)
		mustSucceed(t, setPromptAlert(t, c, job.AlertSpec{CustomEvents: []string{"order.lost"}}))
		_, err := c.Events.Emit(t.Context(), api.EventRequest{Type: "order.lost"})
		mustSucceed(t, err)
		_, err = c.Namespaces.SetQuotas(t.Context(), job.DefaultNamespace, api.QuotaLimits{StoredBytes: 1, ResidentBytes: 1}) // must not block the delivery
		mustSucceed(t, err)
		awaitDeliveryFailing(t, sim, c, true)
		if list, err := c.Alerts.Deliveries(t.Context(), "a"); err != nil || len(list) != 1 || !strings.Contains(list[0].Error, "502") {
			t.Errorf("got %+v, %v", list, err)
		}
		r.failing.Store(false)
		awaitDeliveryFailing(t, sim, c, false)
	})
}

func TestAlertIsDeliveredOnFullDisk(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.AddNode(withLocalWebhooks)
		fillDisk := startWithFillableDisk(t, n)
		c := n.Client
		r := newAlertReceiver(t, sim, c)
		mustSucceed(t, setPromptAlert(t, c, job.AlertSpec{Conditions: []string{api.ConditionDiskLow}}))
		fillDisk(disk.Full)
		r.await("Critical")
		succeeds(c.Channels.Put(t.Context(), "ops", r.channel))(t)
	})
}

func TestAlertForAllNamespacesIsHiddenFromTenant(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		ctx, admin := t.Context(), sim.StartStandalone(withToken, withLocalWebhooks).Client
		tenant := sim.NewClient(client.Config{Token: createToken(t, admin, "tenant", job.RoleBinding{Role: "admin", Namespace: job.DefaultNamespace}).Secret})
		createToken(t, admin, "auditor", job.RoleBinding{Role: "viewer", Namespace: "*"})
		_, err := admin.Namespaces.Put(ctx, "other", "")
		mustSucceed(t, err)
		wantDenied := func(err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), "permission") {
				t.Errorf("got %v, want a denial", err)
			}
		}
		r := newAlertReceiver(t, sim, admin)
		spec := job.AlertSpec{CustomEvents: []string{"order.lost"}, AllNamespaces: true, RunAs: "auditor"}
		wantDenied(setPromptAlert(t, tenant, spec))
		wantDenied(setPromptAlert(t, tenant, job.AlertSpec{Conditions: []string{api.ConditionDiskLow}, RunAs: "auditor"}))
		mustSucceed(t, setPromptAlert(t, tenant, job.AlertSpec{}))
		mustSucceed(t, setPromptAlert(t, admin, job.AlertSpec{}))
		wantDenied(setPromptAlert(t, tenant, job.AlertSpec{})) // would drop the cluster's conditions
		wantDenied(tenant.Alerts.Delete(ctx, "a"))
		_, err = tenant.Alerts.Mute(ctx, "a", api.AlertMute{For: job.Hour})
		wantDenied(err)
		mustSucceed(t, setPromptAlert(t, tenant, job.AlertSpec{Conditions: []string{api.ConditionDeadLetters}}))
		wantDenied(setPromptAlert(t, tenant, job.AlertSpec{MinSeverity: api.SeverityCritical})) // would never fire
		mustSucceed(t, setPromptAlert(t, admin, job.AlertSpec{Conditions: []string{api.ConditionDiskLow}}))
		wantDenied(setPromptAlert(t, tenant, job.AlertSpec{Queue: "q"}))
		wantDenied(tenant.Alerts.Delete(ctx, "a"))
		mustSucceed(t, setPromptAlert(t, admin, spec))
		wantDenied(setPromptAlert(t, tenant, job.AlertSpec{}))
		wantDenied(tenant.Alerts.Delete(ctx, "a"))

		thief := newAlertReceiver(t, sim, tenant)
		awaitDeliveryFailing(t, sim, admin, true)
		_, err = sim.NewClient(client.Config{Token: tokenA, Namespace: "other"}).Events.Emit(ctx, api.EventRequest{Type: "order.lost", Subject: "confidential"})
		mustSucceed(t, err)
		var seen *api.Alert
		sim.Eventually("an attempt", func() error {
			seen, err = tenant.Alerts.Get(ctx, "a")
			return errUnless(err == nil && seen.LastDelivery != nil && seen.LastDelivery.Attempts > 0, err)
		})
		if text, _ := json.Marshal(seen); strings.Contains(string(text), "confidential") || len(thief.list()) > 0 {
			t.Errorf("the tenant sees %s and received %v", text, thief.list())
		}
		succeeds(admin.Channels.Put(ctx, "ops", r.channel))(t)
		r.await("confidential")
	})
}

func TestIdleAlertWithForbiddenAddress(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone(withLocalWebhooks)
		c := n.Client
		r := newAlertReceiver(t, sim, c)
		mustSucceed(t, setPromptAlert(t, c, job.AlertSpec{CustomEvents: []string{"order.lost"}}))
		n.Stop()
		n.Config.NotifyAllow = nil
		n.Start()

		relay := job.ChannelSpec{Type: job.ChannelEmail, SMTP: "localhost:25", From: "a@example.com", To: []string{"b@example.com"}}
		for _, spec := range []job.ChannelSpec{r.channel, relay} {
			if _, err := c.Channels.Put(t.Context(), "new", spec); err == nil || !strings.Contains(err.Error(), "--notify-allow") {
				t.Errorf("saving %+v: got %v, want a rejection", spec, err)
			}
		}
		awaitDeliveryFailing(t, sim, c, true)
		if a, err := c.Alerts.Get(t.Context(), "a"); err != nil || !strings.Contains(a.Error, "--notify-allow") {
			t.Errorf("got %+v, %v", a, err)
		}
	})
}
