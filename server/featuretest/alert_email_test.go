package featuretest_test

import (
	"io"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/server/simtest"
)

// mailbox is an SMTP backend that serves one session at a time.
type mailbox struct {
	mu sync.Mutex
	// rejection is the status for b@example.com, or zero.
	rejection int
	to        []string
	bodies    map[string][]string
}

func (m *mailbox) NewSession(*smtp.Conn) (smtp.Session, error) { return m, nil }
func (m *mailbox) Reset()                                      {}
func (m *mailbox) Logout() error                               { return nil }

func (m *mailbox) Mail(string, *smtp.MailOptions) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.to = nil
	return nil
}

func (m *mailbox) Rcpt(to string, _ *smtp.RcptOptions) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if to == "b@example.com" && m.rejection != 0 {
		return &smtp.SMTPError{Code: m.rejection, Message: "rejected"}
	}
	m.to = append(m.to, to)
	return nil
}

func (m *mailbox) Data(r io.Reader) error {
	msg, err := mail.ReadMessage(r)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(quotedprintable.NewReader(msg.Body))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, to := range m.to {
		m.bodies[to] = append(m.bodies[to], string(body))
	}
	return err
}

func (m *mailbox) reject(status int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rejection = status
}

func (m *mailbox) count(user, text string) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, body := range m.bodies[user+"@example.com"] {
		if strings.Contains(body, text) {
			n++
		}
	}
	return n
}

func TestAlertRetriesRejectedRecipient(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		ctx, c := t.Context(), sim.StartStandalone(withLocalWebhooks).Client
		box := &mailbox{bodies: map[string][]string{}}
		listener, relay := succeeds(sim.Host.Listen(ctx, "tcp", ":0"))(t), smtp.NewServer(box)
		go relay.Serve(listener)
		defer relay.Close()
		sendTo := func(to ...string) {
			succeeds(c.Channels.Put(ctx, "ops", job.ChannelSpec{Type: job.ChannelEmail, SMTP: listener.Addr().String(), TLS: job.SMTPNoTLS, From: "orrery@example.com", To: to}))(t)
		}
		emit := func(event string) {
			succeeds(c.Events.Emit(ctx, api.EventRequest{Type: event}))(t)
			time.Sleep(10 * time.Second)
		}
		sendTo("a@example.com", "b@example.com")
		mustSucceed(t, setPromptAlert(t, c, job.AlertSpec{CustomEvents: []string{"order.lost", "order.late", "order.wrong"}}))

		box.reject(450)
		emit("order.lost")
		equal(t, box.count("a", ""), 1)
		equal(t, strings.Contains(succeeds(c.Alerts.Deliveries(ctx, "a"))(t)[0].Error, "<b@example.com> (status 450)"), true)
		awaitDeliveryFailing(t, sim, c, true)
		emit("order.late")
		equal(t, box.count("a", "order.late"), 1)

		box.reject(0)
		awaitDeliveryFailing(t, sim, c, false)
		equal(t, box.count("b", "order.lost"), 1)
		equal(t, box.count("b", "order.late"), 1)

		box.reject(550)
		emit("order.wrong")
		awaitDeliveryFailing(t, sim, c, true)
		sendTo("a@example.com")
		awaitDeliveryFailing(t, sim, c, false)
		equal(t, box.count("a", ""), 3)
	})
}
