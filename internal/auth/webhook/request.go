package webhook

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// JSONFromFormBody returns the JSON text in a body that GitHub sends with the content type
// application/x-www-form-urlencoded. See
// https://docs.github.com/webhooks/using-webhooks/creating-webhooks.
//
// The body must consist of the single field "payload". This prevents an attack that relies on the
// content type not being signed. Suppose that a signed JSON body has a string that contains
// "&payload=...". An attacker could resend that body as a form, and a lenient parser would accept
// the embedded text as the payload.
func JSONFromFormBody(body []byte) ([]byte, error) {
	encoded, ok := bytes.CutPrefix(body, []byte("payload="))
	text, err := url.QueryUnescape(string(encoded))
	if !ok || err != nil || bytes.Contains(encoded, []byte("&")) {
		return nil, errors.New("a form-encoded body must consist of one field named payload; to send JSON directly, use the content type application/json")
	}
	return []byte(text), nil
}

// IsGitHubPing reports whether a request is the test event that GitHub sends when a webhook is
// created. See https://docs.github.com/webhooks/webhook-events-and-payloads#ping.
//
// A request is a ping if either the X-GitHub-Event header or the JSON body identifies it as one.
// The body check is needed because the header is not signed. Without that check, an attacker could
// replay a captured ping with a different event name.
func IsGitHubPing(h http.Header, body []byte) bool {
	if h.Get("X-GitHub-Event") == "ping" {
		return true
	}
	var ping struct {
		Zen    *string `json:"zen"`
		HookID *int64  `json:"hook_id"`
	}
	return json.Unmarshal(body, &ping) == nil && ping.Zen != nil && ping.HookID != nil
}

// credentialWords lists words that mark a header name as possibly carrying credentials. A list of
// exact header names would be incomplete, because proxies and senders define their own headers,
// such as X-Gitlab-Token.
var credentialWords = []string{"auth", "cookie", "signature", "hmac", "token", "secret", "password", "credential", "jwt", "oidc", "api-key", "apikey"}

// HeadersJSON returns the request headers that expressions may read, as a JSON object with
// lowercase names. The values of a repeated header are joined with commas. Headers that may carry
// credentials are omitted, because a run's input is visible to everyone who can view the run.
func HeadersJSON(h http.Header) []byte {
	visible := make(map[string]string, len(h))
	for name, values := range h {
		name = strings.ToLower(name)
		if !slices.ContainsFunc(credentialWords, func(word string) bool { return strings.Contains(name, word) }) {
			visible[name] = strings.Join(values, ", ")
		}
	}
	text, _ := json.Marshal(visible) // a map of strings cannot fail
	return text
}
