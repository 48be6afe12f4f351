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
		message: fmt.Sprintf("mail server %s rejected %s, but accepted the message for the other recipients",
			server, strings.Join(r.rejected, ", ")),
	}
}

// sendEmail sends message to the recipients that are not in accepted. It succeeds if any recipient has the message.
func (s *Sender) sendEmail(
	ctx context.Context, message *workflow.ChannelMessage, secrets map[string]string, accepted []string,
) (replies recipients, err error) {
	client, err := s.newMailClient(ctx, message.Channel, secrets[message.Channel.PasswordSecret])
	if err != nil {
		return replies, err
	}

	session, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil {
		return recipients{}, mailServerError(message.Channel.SMTP, err)
	}

	replies, err = submitEmail(session, message, accepted)
	_ = client.CloseWithSMTPClient(session) // reporting this error would cause a retry of a delivered message
	if err != nil {
		return recipients{}, mailServerError(message.Channel.SMTP, err)
	}
	return replies, nil
}

// mailServerError classifies err as a rejection if it is the server's reply, and otherwise as a connection failure.
func mailServerError(server string, err error) error {
	failure := &sendError{kind: unreachableKind, message: fmt.Sprintf("mail server %s: %v", server, err)}
	if _, isReply := errors.AsType[*textproto.Error](err); isReply {
		failure.kind = rejectedKind
	}
	return failure
}

// submitEmail runs one mail transaction. It replaces the library's, which aborts if any recipient is rejected.
func submitEmail(session *smtp.Client, message *workflow.ChannelMessage, accepted []string) (replies recipients, err error) {
	msg, err := newEmail(message)
	if err != nil {
		return replies, err
	}

	replies, err = sendEnvelope(session, msg, accepted)
	hasNewRecipients := len(replies.accepted) != len(accepted)
	if err != nil || !hasNewRecipients {
		return replies, err
	}

	text := cmp.Or(message.Text, message.Title)
	if len(replies.rejected) > 0 {
		text += fmt.Sprintf("\n\nThe mail server rejected this message for %s. Check the recipients of channel %s.",
			strings.Join(replies.rejected, ", "), message.Channel.Name)
	}
	msg.SetBodyString(mail.TypeTextPlain, text)

	body, err := session.Data()
	if err != nil {
		return replies, err
	}
	if _, err := msg.WriteTo(body); err != nil {
		_ = session.Close() // any further command would complete the truncated message
		return replies, err
	}
	return replies, body.Close()
}

// sendEnvelope sends the sender, and the recipients that are not in accepted. It fails if every
// recipient of msg is rejected.
func sendEnvelope(session *smtp.Client, msg *mail.Msg, accepted []string) (replies recipients, err error) {
	from, err := msg.GetSender(false)
	if err != nil {
		return replies, err
	}
	addresses, err := msg.GetRecipients()
	if err != nil {
		return replies, err
	}

	if err := session.Mail(from); err != nil {
		return replies, fmt.Errorf("sender %s: %w", from, err)
	}

	replies.accepted = slices.Clone(accepted)
	for _, address := range addresses {
		if slices.Contains(accepted, address) {
			continue
		}
		err := session.Rcpt(address)
		if err == nil {
			replies.accepted = append(replies.accepted, address)
			continue
		}

		reply, ok := errors.AsType[*textproto.Error](err)
		if !ok {
			return replies, err
		}
		replies.rejected = append(replies.rejected, fmt.Sprintf("%s (status %d)", address, reply.Code))
		replies.deferred = replies.deferred || reply.Code/100 == 4
		if len(replies.rejected) == len(addresses) {
			return replies, fmt.Errorf("every recipient was rejected: %s: %w", address, err)
		}
	}
	return replies, nil
}

// newEmail returns an email without a body.
func newEmail(message *workflow.ChannelMessage) (*mail.Msg, error) {
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(msg.From(message.Channel.From), msg.To(message.Channel.To...)); err != nil {
		return nil, err
	}

	from := msg.GetFrom()[0].Address
	atDomain := from[strings.LastIndex(from, "@"):]
	msg.SetMessageIDWithValue(message.ID + atDomain)
	msg.SetGenHeader("Auto-Submitted", "auto-generated") // prevents out-of-office replies (RFC 3834)
	msg.Subject(singleLine(message.Title))
	return msg, nil
}

// newMailClient returns a client whose connection is closed when ctx ends. ctx must have a deadline.
func (s *Sender) newMailClient(ctx context.Context, c *model.Channel, password string) (*mail.Client, error) {
	host, port := channel.SplitHostPort(c.SMTP)
	implicitTLS := c.TLS == job.SMTPImplicitTLS || (c.TLS == "" && port == mail.DefaultPortSSL)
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

	// Set the library's own timeout beyond the deadline, so that ctx is what ends a slow session.
	deadline, _ := ctx.Deadline()
	options := []mail.Option{
		mail.WithDialContextFunc(dial),
		mail.WithTLSConfig(tlsConfig),
		mail.WithTLSPolicy(startTLS),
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
