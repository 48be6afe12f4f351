package builtin

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
)

// newCredentialMasker returns a masker for the values that only the agent has, so nodes cannot mask them.
func newCredentialMasker(u *url.URL, headers http.Header, keys [][]byte) *secret.Masker {
	values := map[string]string{}
	add := func(list ...string) {
		for _, value := range list {
			if len(value) >= job.MinSecretBytes && value != "Bearer" {
				values[value] = value
			}
		}
	}
	password, _ := u.User.Password()
	add(u.RawQuery, password, u.User.Username()+":"+password)
	if password == "" {
		add(u.User.Username())
	}
	for _, list := range u.Query() {
		add(list...)
	}
	for _, list := range headers {
		add(list...)
		add(strings.FieldsFunc(strings.Join(list, " "), func(r rune) bool { return strings.ContainsRune(` =;,"`, r) })...)
	}
	for _, key := range keys {
		add(base64.StdEncoding.EncodeToString(key))
	}
	return new(secret.Masker).With(values)
}

// excerpt shortens and masks a framework's error. It also masks the URL's path, which may contain a token.
func (r *pushResponse) excerpt(text string) string {
	const maxBytes = 500
	text = shorten(text, maxBytes)
	masker := r.masker()
	if path := strings.Trim(r.path, "/"); len(path) >= job.MinSecretBytes {
		masker = masker.With(map[string]string{"path": path})
	}
	return strings.Join(strings.Fields(masker.Text(text, secret.Edges{})), " ")
}

// shorten marks a cut with an ellipsis, before which the masker recognizes the start of a value.
func shorten(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return string(trimPartialRuneEnd([]byte(text[:maxBytes]))) + "…"
}
