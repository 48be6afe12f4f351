package notify

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

const mailPassword = "PaSsWoRd-1"

// mailSession records one SMTP session.
type mailSession struct {
	mechanism, user string
	encrypted       bool
	to              []string
	data            []byte
	received        chan<- mailSession
}

func (s *mailSession) AuthMechanisms() []string             { return []string{s.mechanism} }
func (s *mailSession) Mail(string, *smtp.MailOptions) error { return nil }
func (s *mailSession) Reset()                               {}
func (s *mailSession) Logout() error                        { return nil }

func (s *mailSession) Auth(mechanism string) (sasl.Server, error) {
	switch mechanism {
	case sasl.Login:
		return s, nil
	case s.mechanism:
		return sasl.NewPlainServer(s.checkPassword), nil
	}
	return nil, smtp.ErrAuthUnknownMechanism
}

// Next implements the LOGIN mechanism.
func (s *mailSession) Next(response []byte) ([]byte, bool, error) {
	switch {
	case len(response) == 0:
		return []byte("Username:"), false, nil
	case s.user == "":
		s.user = string(response)
		return []byte("Password:"), false, nil
	}
	return nil, true, s.checkPassword("", s.user, string(response))
}

func (s *mailSession) checkPassword(_, user, password string) error {
	if s.user = user; password != mailPassword {
		return fmt.Errorf("wrong password %s", password)
	}
	return nil
}

func (s *mailSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	if to == "nobody@example.com" {
		return &smtp.SMTPError{Code: 550, Message: "no such user"}
	}
	if to == "greylisted@example.com" {
		return &smtp.SMTPError{Code: 450, Message: "try again later"}
	}
	s.to = append(s.to, to)
	return nil
}

func (s *mailSession) Data(r io.Reader) (err error) {
	s.data, err = io.ReadAll(r)
	s.received <- *s
	return err
}

func listenForMail(t *testing.T) (net.Listener, model.ChannelSpec) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l, model.ChannelSpec{Type: job.ChannelEmail, SMTP: l.Addr().String(), From: "Orrery <orrery@example.com>", To: []string{"a@example.com", "B <b@example.com>"}}
}

// startMailServer returns a sender that trusts a new SMTP server, and a channel for that server.
func startMailServer(t *testing.T, tlsMode, mechanism string) (*Sender, model.ChannelSpec, <-chan mailSession) {
	t.Helper()
	received := make(chan mailSession, 1)
	server := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
		_, encrypted := c.TLSConnectionState()
		return &mailSession{mechanism: mechanism, encrypted: encrypted, received: received}, nil
	}))
	server.ErrorLog = log.New(io.Discard, "", 0)
	https := httptest.NewTLSServer(nil) // only for its certificate
	https.Close()
	l, spec := listenForMail(t)
	if spec.TLS = tlsMode; tlsMode != job.SMTPNoTLS {
		server.TLSConfig = &tls.Config{Certificates: https.TLS.Certificates}
		spec.Username, spec.PasswordSecret = "orrery", "S"
	}
	if tlsMode == job.SMTPImplicitTLS {
		l = tls.NewListener(l, server.TLSConfig)
	}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	s := senderAllowing(t, "127.0.0.1")
	s.mailRootCAs = x509.NewCertPool()
	s.mailRootCAs.AddCert(https.Certificate())
	return s, spec, received
}

func TestEmailIsDeliveredWithoutInjection(t *testing.T) {
	for _, c := range [][2]string{{"", sasl.Plain}, {job.SMTPStartTLS, sasl.Login}, {job.SMTPImplicitTLS, sasl.Plain}, {job.SMTPNoTLS, ""}} {
		s, spec, received := startMailServer(t, c[0], c[1])
		if failed := sendMessage(t, s, spec, mailPassword, "Échec\r\nBcc: x@example.com", "one\n.\r\nQUIT\ntwo"); failed != nil {
			t.Fatalf("%v: %+v", c, failed)
		}
		got := <-received
		if got.user != spec.Username || got.encrypted != (c[0] != job.SMTPNoTLS) || fmt.Sprint(got.to) != "[a@example.com b@example.com]" {
			t.Errorf("%v: got the session %+v", c, got)
		}
		msg, err := mail.ReadMessage(bytes.NewReader(got.data))
		if err != nil {
			t.Fatal(err)
		}
		subject, _ := new(mime.WordDecoder).DecodeHeader(msg.Header.Get("Subject"))
		if subject != "Échec Bcc: x@example.com" || msg.Header.Get("Bcc") != "" || msg.Header.Get("Message-ID") != "<msg_1@example.com>" ||
			msg.Header.Get("Date") == "" || !bytes.Contains(got.data, []byte("one\r\n.\r\nQUIT\r\ntwo")) {
			t.Errorf("%v: got the message:\n%s", c, got.data)
		}
	}
}

func TestRejectedRecipientDoesNotBlockOthers(t *testing.T) {
	const rejection = "<nobody@example.com> (status 550)"
	s, spec, received := startMailServer(t, job.SMTPNoTLS, "")
	spec.To = []string{"a@example.com", "nobody@example.com", "b@example.com"}
	wantEmail := func() {
		t.Helper()
		if len(received) == 0 {
			t.Fatal("nobody received the email")
		}
		got := <-received
		_, encoded, _ := bytes.Cut(got.data, []byte("\r\n\r\n"))
		body, err := io.ReadAll(quotedprintable.NewReader(bytes.NewReader(encoded)))
		if err != nil || fmt.Sprint(got.to) != "[a@example.com b@example.com]" || !strings.Contains(string(body), rejection) {
			t.Errorf("got the recipients %v, the body %q and the error %v", got.to, body, err)
		}
	}
	n := &workflow.NotifyRequest{Timeout: job.Minute, Message: &workflow.ChannelMessage{
		ID: "msg_1", Channel: &model.Channel{Name: "ops", ChannelSpec: spec}, Title: "title",
	}}

	if err := s.SendMessage(t.Context(), n, nil); err == nil || !strings.Contains(err.Error(), rejection) {
		t.Errorf("the alert got %v, want the rejection", err)
	}
	wantEmail()

	if _, failed := s.Send(t.Context(), n); failed == nil || !strings.Contains(failed.Message, rejection) {
		t.Errorf("the channel test returned %+v, want the rejection", failed)
	}
	wantEmail()

	n.Message.ChannelName = "ops"
	if output, failed := s.Send(t.Context(), n); failed != nil || !strings.Contains(string(output), rejection) {
		t.Errorf("the step returned %s and %+v, want the rejection in its output", output, failed)
	}
	wantEmail()

	n.Message.Channel.To = append(n.Message.Channel.To, "greylisted@example.com")
	if _, failed := s.Send(t.Context(), n); failed == nil || !strings.Contains(failed.Message, "status 450") {
		t.Errorf("the step returned %+v, want a failure to retry", failed)
	}
	wantEmail()
}

func TestEmailFailures(t *testing.T) {
	want := func(s *Sender, spec model.ChannelSpec, password, kind, text string) {
		t.Helper()
		failed := sendMessage(t, s, spec, password, "title", "")
		if failed == nil || failed.Kind != kind || !strings.Contains(failed.Message, text) || strings.Contains(failed.Message, password) {
			t.Errorf("got %+v, want an error of kind %s with %q", failed, kind, text)
		}
	}
	for _, mode := range []string{job.SMTPStartTLS, job.SMTPImplicitTLS} {
		s, spec, _ := startMailServer(t, mode, sasl.Plain)
		want(s, spec, "PaSsWoRd-2", rejectedKind, "wrong password ***")
		want(senderAllowing(t), spec, mailPassword, unreachableKind, "--notify-allow "+spec.SMTP)
		want(senderAllowing(t, "127.0.0.1"), spec, mailPassword, unreachableKind, "certificate")
		spec.To = []string{"nobody@example.com"}
		want(s, spec, mailPassword, rejectedKind, "no such user")
	}
	s, spec, _ := startMailServer(t, job.SMTPNoTLS, "")
	spec.TLS = ""
	want(s, spec, mailPassword, unreachableKind, "does not support STARTTLS")

	endless, spec := listenForMail(t)
	go func() {
		conn, err := endless.Accept()
		for err == nil {
			_, err = io.WriteString(conn, "220-this greeting never ends\r\n")
		}
	}()
	want(s, spec, mailPassword, unreachableKind, "EOF")
}
