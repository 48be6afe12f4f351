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

func (s *Sender) sendEmail(ctx context.Context, m *workflow.ChannelMessage, secrets map[string]string) error {
	msg, err := newEmail(m)
	if err != nil {
		return err
	}
	client, err := s.newMailClient(ctx, m.Channel, secrets[m.Channel.PasswordSecret])
	if err != nil {
		return err
	}
	session, err := client.DialToSMTPClientWithContext(ctx)
	if err == nil {
		err = client.SendWithSMTPClient(session, msg)
		_ = client.CloseWithSMTPClient(session)
	}
	if msg.IsDelivered() { // a later error must not cause a duplicate
		return nil
	}
	failure := &sendError{kind: unreachableKind, message: fmt.Sprintf("mail server %s: %v", m.Channel.SMTP, err)}
	_, isReply := errors.AsType[*textproto.Error](err)
	if e, ok := errors.AsType[*mail.SendError](err); isReply || ok && e.ErrorCode() != 0 {
		failure.kind = rejectedKind
	}
	return failure
}

func newEmail(m *workflow.ChannelMessage) (*mail.Msg, error) {
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(msg.From(m.Channel.From), msg.To(m.Channel.To...)); err != nil {
		return nil, err
	}
	from := msg.GetFrom()[0].Address
	msg.SetMessageIDWithValue(m.ID + from[strings.LastIndex(from, "@"):])
	msg.SetGenHeader("Auto-Submitted", "auto-generated") // prevents out-of-office replies (RFC 3834)
	msg.Subject(singleLine(m.Title))
	msg.SetBodyString(mail.TypeTextPlain, cmp.Or(m.Text, m.Title))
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
