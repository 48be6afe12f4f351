package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/model/channel"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"
)

// maxSMTPReadBytes limits everything that a mail server sends, including its certificates. The SMTP
// client would otherwise buffer a reply of any length.
const maxSMTPReadBytes = 64 << 10

// recipients records the mail server's replies to the recipients of one message.
type recipients struct {
	// accepted lists the addresses that have the message, including those from earlier attempts.
	accepted []string
	// rejected describes the others. It omits the text of the replies, which could quote a secret.
	rejected []string
	// deferred is set if a rejection is temporary (4xx), as in greylisting.
	deferred bool
}

// partialError returns the error for a message that only some recipients have.
func (r recipients) partialError(server string) error {
	return &sendError{
		kind:     rejectedKind,
		accepted: r.accepted,
		message:  fmt.Sprintf("mail server %s rejected %s, but accepted the message for the other recipients", server, strings.Join(r.rejected, ", ")),
	}
}

// sendEmail sends m to the recipients that are not in accepted. It succeeds if any recipient has the message.
func (s *Sender) sendEmail(ctx context.Context, m *workflow.ChannelMessage, secrets map[string]string, accepted []string) (r recipients, err error) {
	client, err := s.newMailClient(ctx, m.Channel, secrets[m.Channel.PasswordSecret])
	if err != nil {
		return r, err
	}
	session, err := client.DialToSMTPClientWithContext(ctx)
	if err == nil {
		r, err = submitEmail(session, m, accepted)
		_ = client.CloseWithSMTPClient(session) // this error must not cause a duplicate
	}
	if err == nil {
		return r, nil
	}
	failure := &sendError{kind: unreachableKind, message: fmt.Sprintf("mail server %s: %v", m.Channel.SMTP, err)}
	if _, isReply := errors.AsType[*textproto.Error](err); isReply {
		failure.kind = rejectedKind
	}
	return recipients{}, failure
}

// submitEmail runs one mail transaction. The library's own aborts if any recipient is rejected.
func submitEmail(session *smtp.Client, m *workflow.ChannelMessage, accepted []string) (r recipients, err error) {
	msg, err := newEmail(m)
	if err != nil {
		return r, err
	}
	r, err = sendEnvelope(session, msg, accepted)
	if err != nil || len(r.accepted) == len(accepted) {
		return r, err
	}
	text := cmp.Or(m.Text, m.Title)
	if len(r.rejected) > 0 {
		text += fmt.Sprintf("\n\nThe mail server rejected this message for %s. Check the recipients of channel %s.", strings.Join(r.rejected, ", "), m.Channel.Name)
	}
	msg.SetBodyString(mail.TypeTextPlain, text)
	w, err := session.Data()
	if err != nil {
		return r, err
	}
	if _, err := msg.WriteTo(w); err != nil {
		_ = session.Close() // any further command would complete the truncated message
		return r, err
	}
	return r, w.Close()
}

// sendEnvelope sends the sender, and the recipients that are not in accepted. It fails if every
// recipient of msg is rejected.
func sendEnvelope(session *smtp.Client, msg *mail.Msg, accepted []string) (r recipients, err error) {
	from, err := msg.GetSender(false)
	if err != nil {
		return r, err
	}
	addresses, err := msg.GetRecipients()
	if err != nil {
		return r, err
	}
	if err := session.Mail(from); err != nil {
		return r, fmt.Errorf("sender %s: %w", from, err)
	}
	r.accepted = slices.Clone(accepted)
	for _, to := range addresses {
		if slices.Contains(accepted, to) {
			continue
		}
		err := session.Rcpt(to)
		if err == nil {
			r.accepted = append(r.accepted, to)
			continue
		}
		reply, ok := errors.AsType[*textproto.Error](err)
		if !ok {
			return r, err
		}
		r.rejected = append(r.rejected, fmt.Sprintf("%s (status %d)", to, reply.Code))
		r.deferred = r.deferred || reply.Code/100 == 4
		if len(r.rejected) == len(addresses) {
			return r, fmt.Errorf("every recipient was rejected: %s: %w", to, err)
		}
	}
	return r, nil
}

// newEmail returns an email without a body.
func newEmail(m *workflow.ChannelMessage) (*mail.Msg, error) {
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(msg.From(m.Channel.From), msg.To(m.Channel.To...)); err != nil {
		return nil, err
	}
	from := msg.GetFrom()[0].Address
	msg.SetMessageIDWithValue(m.ID + from[strings.LastIndex(from, "@"):])
	msg.SetGenHeader("Auto-Submitted", "auto-generated") // prevents out-of-office replies (RFC 3834)
	msg.Subject(singleLine(m.Title))
	return msg, nil
}

// newMailClient returns a client whose connection is closed when ctx ends. ctx must have a deadline.
func (s *Sender) newMailClient(ctx context.Context, c *model.Channel, password string) (*mail.Client, error) {
	host, port := channel.SplitHostPort(c.SMTP)
	implicitTLS := c.TLS == job.SMTPImplicitTLS || c.TLS == "" && port == mail.DefaultPortSSL
	tlsConfig := &tls.Config{ServerName: host, RootCAs: s.mailRootCAs}
	dial := func(context.Context, string, string) (net.Conn, error) {
		conn, err := s.dial(ctx, "tcp", c.SMTP)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		limited := &limitedConn{conn, io.LimitReader(conn, maxSMTPReadBytes)}
		if implicitTLS {
			return tls.Client(limited, tlsConfig), nil
		}
		return limited, nil
	}
	startTLS := mail.TLSMandatory
	if implicitTLS || c.TLS == job.SMTPNoTLS {
		startTLS = mail.NoTLS
	}
	deadline, _ := ctx.Deadline()
	options := []mail.Option{
		mail.WithDialContextFunc(dial), mail.WithTLSConfig(tlsConfig), mail.WithTLSPolicy(startTLS),
		mail.WithTimeout(time.Until(deadline) + time.Second),
	}
	if c.Username != "" {
		options = append(options, mail.WithSMTPAuthCustom(&passwordAuth{username: c.Username, password: password}))
	}
	return mail.NewClient(host, options...)
}

type limitedConn struct {
	net.Conn
	reader io.Reader
}

func (c *limitedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// passwordAuth uses PLAIN if the server offers it, and otherwise LOGIN. The library's own negotiation
// prefers SCRAM, which lets the server choose how much CPU time the client spends.
type passwordAuth struct {
	smtp.Auth
	username, password string
}

func (a *passwordAuth) Start(server *smtp.ServerInfo) (string, []byte, error) {
	a.Auth = smtp.LoginAuth(a.username, a.password, server.Name, false)
	if slices.Contains(server.Auth, "PLAIN") {
		a.Auth = smtp.PlainAuth("", a.username, a.password, server.Name, false)
	}
	return a.Auth.Start(server)
}
