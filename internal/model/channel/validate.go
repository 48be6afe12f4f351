package channel

import (
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// maxMailFieldBytes limits an email address, a mail server's address and a user name.
const maxMailFieldBytes = 256

// Validate returns the problems with a channel. They quote no values, because a client may have put a
// credential into the wrong field.
func Validate(s *model.ChannelSpec) (errs []job.FieldError) {
	bad := func(field, detail string) { errs = append(errs, job.FieldError{Pointer: "/" + field, Detail: detail}) }
	switch s.Type {
	case job.ChannelEmail:
		validateEmail(s, bad)
	case job.ChannelWebhook:
		validateWebhook(s, bad)
	case job.ChannelSlack, job.ChannelTeams:
		if s.URLSecret == "" {
			bad("url_secret", "is required, because the URL of a "+s.Type+" channel is a credential")
		}
	case job.ChannelPagerDuty:
		if s.RoutingKeySecret == "" {
			bad("routing_key_secret", "is required for PagerDuty")
		}
		if s.URL != "" {
			validateWebhook(s, bad)
		}
	default:
		bad("type", "must be webhook, slack, teams, pagerduty or email")
		return errs
	}
	webhook := s.Type == job.ChannelWebhook
	pagerDuty := s.Type == job.ChannelPagerDuty
	email := s.Type == job.ChannelEmail
	for _, f := range []struct {
		name, value string
		applies     bool
	}{
		{"url", s.URL, webhook || pagerDuty},
		{"url_secret", s.URLSecret, !email && !pagerDuty},
		{"routing_key_secret", s.RoutingKeySecret, pagerDuty},
		{"signing_secret", s.SigningSecret, webhook},
		{"smtp", s.SMTP, email},
		{"tls", s.TLS, email},
		{"username", s.Username, email},
		{"password_secret", s.PasswordSecret, email},
		{"from", s.From, email},
		{"to", strings.Join(s.To, ","), email},
	} {
		switch {
		case f.value == "":
		case !f.applies:
			bad(f.name, "does not apply to "+s.Type+" channels")
		case strings.HasSuffix(f.name, "_secret") && job.ValidateSecretName(f.value) != "":
			bad(f.name, "is the name of a secret, not its value, and "+job.ValidateSecretName(f.value))
		}
	}
	return errs
}

func validateWebhook(s *model.ChannelSpec, bad func(field, detail string)) {
	switch u, problem := ParseURL(s.URL); {
	case (s.URL == "") == (s.URLSecret == ""):
		bad("url", "or url_secret is required, but not both")
	case s.URL == "":
	case problem != "":
		bad("url", problem)
	case u.User != nil || u.RawQuery != "" || strings.EqualFold(u.Hostname(), "hooks.slack.com"):
		bad("url", "may contain a credential, which viewers could read; store the URL in a secret instead")
	}
}

// ParseURL parses the URL of a channel or heartbeat. If the URL is invalid, it describes the
// problem without quoting the URL.
func ParseURL(text string) (_ *url.URL, problem string) {
	u, err := url.Parse(text)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Hostname() == "" || len(text) > job.MaxChannelURLBytes {
		return nil, fmt.Sprintf("must be an https:// or http:// URL of at most %d bytes", job.MaxChannelURLBytes)
	}
	return u, ""
}

func validateEmail(s *model.ChannelSpec, bad func(field, detail string)) {
	isText := func(text string) bool {
		return len(text) <= maxMailFieldBytes && !strings.ContainsFunc(text, unicode.IsControl)
	}
	checkAddress := func(field, text string) {
		if _, err := mail.ParseAddress(text); err != nil || !isText(text) {
			bad(field, "must be one email address, such as ops@example.com")
		}
	}
	host, port := SplitHostPort(s.SMTP)
	if isHost := host != "" && !strings.ContainsAny(host, "/@ "); !isHost || port == 0 || !isText(s.SMTP) {
		bad("smtp", "must be a host and a port, such as smtp.example.com:587")
	}
	switch s.TLS {
	case "", job.SMTPStartTLS, job.SMTPImplicitTLS, job.SMTPNoTLS:
	default:
		bad("tls", "must be starttls, implicit or none")
	}
	switch {
	case !isText(s.Username):
		bad("username", fmt.Sprintf("must be at most %d bytes of printable text", maxMailFieldBytes))
	case (s.Username == "") != (s.PasswordSecret == ""):
		bad("username", "and a password must be set together")
	case s.Username != "" && s.TLS == job.SMTPNoTLS:
		bad("tls", "cannot be none, because the password would be sent unencrypted")
	}
	checkAddress("from", s.From)
	if len(s.To) == 0 || len(s.To) > job.MaxChannelRecipients {
		bad("to", fmt.Sprintf("must list 1 to %d email addresses", job.MaxChannelRecipients))
	}
	for i, address := range s.To {
		checkAddress("to/"+strconv.Itoa(i), address)
	}
}

// SplitHostPort splits a mail server's address. It returns zero values if the address is invalid.
func SplitHostPort(address string) (host string, port int) {
	host, portText, _ := net.SplitHostPort(address)
	n, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return "", 0
	}
	return host, int(n)
}
