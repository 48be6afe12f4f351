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
func Validate(spec *model.ChannelSpec) (errs []job.FieldError) {
	reject := func(field, detail string) {
		errs = append(errs, job.FieldError{Pointer: "/" + field, Detail: detail})
	}

	switch spec.Type {
	case job.ChannelEmail:
		validateEmail(spec, reject)
	case job.ChannelWebhook:
		validateWebhook(spec, reject)
	case job.ChannelSlack, job.ChannelTeams:
		if spec.URLSecret == "" {
			reject("url_secret", "is required, because the URL of a "+spec.Type+" channel is a credential")
		}
	case job.ChannelPagerDuty:
		if spec.RoutingKeySecret == "" {
			reject("routing_key_secret", "is required for PagerDuty")
		}
		if spec.URL != "" {
			validateWebhook(spec, reject)
		}
	default:
		reject("type", "must be webhook, slack, teams, pagerduty or email")
		return errs
	}

	validateSetFields(spec, reject)
	return errs
}

// validateSetFields rejects the fields that belong to another type of channel, and invalid names of secrets.
func validateSetFields(spec *model.ChannelSpec, reject func(field, detail string)) {
	webhook := spec.Type == job.ChannelWebhook
	pagerDuty := spec.Type == job.ChannelPagerDuty
	email := spec.Type == job.ChannelEmail
	fields := []struct {
		name, value string
		applies     bool
	}{
		{"url", spec.URL, webhook || pagerDuty},
		{"url_secret", spec.URLSecret, !email && !pagerDuty},
		{"routing_key_secret", spec.RoutingKeySecret, pagerDuty},
		{"signing_secret", spec.SigningSecret, webhook},
		{"smtp", spec.SMTP, email},
		{"tls", spec.TLS, email},
		{"username", spec.Username, email},
		{"password_secret", spec.PasswordSecret, email},
		{"from", spec.From, email},
		{"to", strings.Join(spec.To, ","), email},
	}

	for _, field := range fields {
		switch {
		case field.value == "":
		case !field.applies:
			reject(field.name, "does not apply to "+spec.Type+" channels")
		case strings.HasSuffix(field.name, "_secret") && job.ValidateSecretName(field.value) != "":
			reject(field.name, "is the name of a secret, not its value, and "+job.ValidateSecretName(field.value))
		}
	}
}

// validateWebhook checks that the channel has its URL either in plain text or in a secret, and that a
// plain URL is safe to show.
func validateWebhook(spec *model.ChannelSpec, reject func(field, detail string)) {
	inSecret := spec.URLSecret != ""
	if inPlainText := spec.URL != ""; inPlainText == inSecret {
		reject("url", "or url_secret is required, but not both")
		return
	}
	if inSecret {
		return
	}

	parsed, problem := ParseURL(spec.URL)
	if problem != "" {
		reject("url", problem)
		return
	}
	isSlackHook := strings.EqualFold(parsed.Hostname(), "hooks.slack.com") // its path is the credential
	if parsed.User != nil || parsed.RawQuery != "" || isSlackHook {
		reject("url", "may contain a credential, which viewers could read; store the URL in a secret instead")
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

func validateEmail(spec *model.ChannelSpec, reject func(field, detail string)) {
	isText := func(text string) bool {
		return len(text) <= maxMailFieldBytes && !strings.ContainsFunc(text, unicode.IsControl)
	}
	checkAddress := func(field, text string) {
		if _, err := mail.ParseAddress(text); err != nil || !isText(text) {
			reject(field, "must be one email address, such as ops@example.com")
		}
	}

	host, port := SplitHostPort(spec.SMTP)
	isHost := host != "" && !strings.ContainsAny(host, "/@ ")
	if !isHost || port == 0 || !isText(spec.SMTP) {
		reject("smtp", "must be a host and a port, such as smtp.example.com:587")
	}
	switch spec.TLS {
	case "", job.SMTPStartTLS, job.SMTPImplicitTLS, job.SMTPNoTLS:
	default:
		reject("tls", "must be starttls, implicit or none")
	}

	switch {
	case !isText(spec.Username):
		reject("username", fmt.Sprintf("must be at most %d bytes of printable text", maxMailFieldBytes))
	case (spec.Username == "") != (spec.PasswordSecret == ""):
		reject("username", "and a password must be set together")
	case spec.Username != "" && spec.TLS == job.SMTPNoTLS:
		reject("tls", "cannot be none, because the password would be sent unencrypted")
	}

	checkAddress("from", spec.From)
	if len(spec.To) == 0 || len(spec.To) > job.MaxChannelRecipients {
		reject("to", fmt.Sprintf("must list 1 to %d email addresses", job.MaxChannelRecipients))
	}
	for i, address := range spec.To {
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
