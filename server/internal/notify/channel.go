package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/model/channel"
	"github.com/orrery-io/orrery/internal/workflow"
)

// SendMessage sends the Message of an alert's request, except for the email recipients or incidents in accepted. It
// fails if any recipient is rejected. Its error has RetryAfter and Accepted methods.
func (s *Sender) SendMessage(ctx context.Context, request *workflow.NotifyRequest, accepted []string) error {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout.Duration())
	defer cancel()

	replies, err := s.deliver(ctx, request.Message, request.SecretValues, accepted)
	if len(replies.rejected) > 0 {
		err = replies.partialError(request.Message.Channel.SMTP)
	}
	if err != nil {
		return maskError(err, request.SecretValues)
	}
	return nil
}

// sendToChannel delivers the message of a step or a channel test, and returns the step's output. The
// output omits the response, which the sender of a message has no need to read.
func (s *Sender) sendToChannel(ctx context.Context, msg *workflow.ChannelMessage, secrets map[string]string) (job.JSON, error) {
	replies, err := s.deliver(ctx, msg, secrets, nil)
	isTest := msg.ChannelName == "" // only a step refers to its channel by name
	switch {
	case err != nil:
		return nil, err
	case len(replies.rejected) == 0:
		return encodeJSON(object{"id": msg.ID})
	// Some email recipients were rejected. A test always reports that as a failure. A step fails only if a
	// rejection is temporary, because its retry sends the message to the other recipients again.
	case isTest, replies.deferred:
		return nil, replies.partialError(msg.Channel.SMTP)
	}
	return encodeJSON(object{"id": msg.ID, "rejected": replies.rejected})
}

// deliver sends a message through its channel. For email, it skips the addresses in accepted and returns the
// server's replies to the others. For PagerDuty, it skips the events in accepted.
func (s *Sender) deliver(
	ctx context.Context, msg *workflow.ChannelMessage, secrets map[string]string, accepted []string,
) (replies recipients, err error) {
	switch msg.Channel.Type {
	case job.ChannelPagerDuty:
		err = s.sendToPagerDuty(ctx, msg, secrets, accepted)
	case job.ChannelEmail:
		replies, err = s.sendEmail(ctx, msg, secrets, accepted)
	default:
		err = s.postMessage(ctx, msg, secrets)
	}

	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) { // err may only report a closed connection
		err = &sendError{
			kind:     unreachableKind,
			message:  "timed out waiting for the destination; check its address, port and TLS settings",
			accepted: maskError(err, nil).accepted,
		}
	}
	return replies, err
}

// postMessage posts a message to a Slack, Teams or webhook channel.
func (s *Sender) postMessage(ctx context.Context, msg *workflow.ChannelMessage, secrets map[string]string) (err error) {
	destination := msg.Channel
	request := &workflow.NotifyRequest{Method: http.MethodPost, URL: destination.URL, SecretValues: map[string]string{}}
	if destination.URLSecret != "" {
		request.URL = strings.TrimSpace(secrets[destination.URLSecret])
		u, problem := channel.ParseURL(request.URL)
		if problem != "" {
			return &sendError{kind: secret.ErrorKind, message: fmt.Sprintf("the value of secret %s %s", destination.URLSecret, problem)}
		}
		request.SecretValues = secretURLParts(u)
	}

	switch destination.Type {
	case job.ChannelSlack:
		request.Body, err = encodeJSON(slackMessage(msg))
	case job.ChannelTeams:
		request.Body, err = encodeJSON(teamsMessage(msg))
	default:
		key := signingKey(secrets[destination.SigningSecret])
		if key != "" {
			request.SecretValues[key] = key
		}
		now := time.Now()
		request.Body, err = encodeJSON(webhookMessage(msg, now))
		if err != nil {
			return err
		}
		request.Headers, err = webhookHeaders(msg, now, request.Body, key)
	}
	if err != nil {
		return err
	}
	return s.sendWithoutRevealingURL(ctx, request)
}

// sendWithoutRevealingURL sends a request and discards the response. Its error contains neither the
// URL nor any of request.SecretValues.
func (s *Sender) sendWithoutRevealingURL(ctx context.Context, request *workflow.NotifyRequest) error {
	output, err := roundTrip(ctx, newSingleUseClient(ctx, s.dial), request)
	if errors.Is(err, errIncompleteSuccess) { // the status shows that the message arrived, and the body is not needed
		return nil
	}

	if strings.Contains(string(output), `"body":"Webhook message delivery failed`) { // Teams connectors send this with status 200
		err = errors.New("the Teams connector could not deliver the message; it may be rate limited")
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	if err != nil {
		return maskError(err, request.SecretValues)
	}
	return nil
}

// secretURLParts returns the parts of a URL that may be credentials. An error page often quotes only the
// path, and some services put their token into the host name.
func secretURLParts(u *url.URL) map[string]string {
	const minTokenBytes = 12 // shorter path segments and parameters are usually ordinary words
	parts := map[string]string{}
	add := func(minBytes int, values ...string) {
		for _, v := range values {
			if len(v) >= minBytes {
				parts[v] = v
			}
		}
	}

	password, _ := u.User.Password()
	add(job.MinSecretBytes, u.Path, u.RawQuery, u.User.Username(), password)
	add(minTokenBytes, strings.Split(u.Path, "/")...)
	for _, values := range u.Query() {
		add(minTokenBytes, values...)
	}
	if net.ParseIP(u.Hostname()) == nil {
		add(minTokenBytes, u.Hostname())
	}
	return parts
}

func signingKey(value string) string { return strings.TrimPrefix(strings.TrimSpace(value), "whsec_") }

// CheckChannel finds the mistakes in a channel that can be found without using the network. Its error
// contains no secrets.
func (s *Sender) CheckChannel(c *model.Channel, secrets map[string]string) error {
	if c.Type == job.ChannelPagerDuty {
		if _, err := routingKey(c, secrets); err != nil || c.URL == "" {
			return err
		}
	}

	address := channelAddress(c, secrets)
	if address == "" {
		return errors.New("its URL is invalid")
	}
	// Only an IP address can be checked without DNS. CheckAddress handles host names.
	_, err := netip.ParseAddrPort(address)
	isIPAddress := err == nil
	if isIPAddress && s.restrictedDialer.Control("tcp", address, nil) != nil {
		return errors.New("its address is neither public nor listed in --notify-allow")
	}

	// Sign an empty message to check the signing key.
	_, err = webhookHeaders(&workflow.ChannelMessage{Channel: c}, time.Now(), nil, signingKey(secrets[c.SigningSecret]))
	return err
}

// channelAddress returns the host and port in a channel's definition, or "" if it has no valid URL.
func channelAddress(c *model.Channel, secrets map[string]string) string {
	if c.Type == job.ChannelEmail {
		return c.SMTP
	}
	u, problem := channel.ParseURL(cmp.Or(c.URL, strings.TrimSpace(secrets[c.URLSecret])))
	if problem != "" {
		return ""
	}

	port := "443"
	if u.Scheme == "http" {
		port = "80"
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
}

// lookupTimeout limits how long CheckAddress waits for DNS.
const lookupTimeout = 2 * time.Second

// CheckAddress returns an error if a channel's host has only addresses that the Sender may not connect to.
// It also rejects a secret whose value is not a URL. It accepts a host that it cannot resolve, and never connects.
func (s *Sender) CheckAddress(ctx context.Context, c *model.Channel, secrets map[string]string) error {
	if value, isReadable := secrets[c.URLSecret]; isReadable {
		if _, problem := channel.ParseURL(strings.TrimSpace(value)); problem != "" {
			return fmt.Errorf("the value of secret %s %s", c.URLSecret, problem)
		}
	}

	address := channelAddress(c, secrets)
	if address == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	// Start a dial, which resolves the host exactly as a delivery does, and abort it at each address after
	// checking that address. The variables are atomic because a dial tries IPv4 and IPv6 concurrently.
	var allowed atomic.Bool
	var denial atomic.Pointer[error]
	probe := &net.Dialer{Control: func(network, address string, conn syscall.RawConn) error {
		if err := s.restrictedDialer.Control(network, address, conn); err != nil {
			denial.CompareAndSwap(nil, &err)
		} else {
			allowed.Store(true)
		}
		return errors.ErrUnsupported // prevents the connection
	}}
	_, _ = s.network.Dial(ctx, probe, address)

	if err := denial.Load(); err != nil && !allowed.Load() {
		return *err
	}
	return nil
}
