package builtin

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// newCredentialMasker returns a masker for the values that only the agent has, so nodes cannot mask them.
func newCredentialMasker(target *url.URL, headers http.Header, keys [][]byte) *secret.Masker {
	values := map[string]string{}
	add := func(candidates ...string) {
		for _, value := range candidates {
			if len(value) >= job.MinSecretBytes {
				values[value] = value
			}
		}
	}

	password, _ := target.User.Password()
	add(target.RawQuery, password, target.User.Username()+":"+password)
	if password == "" {
		add(target.User.Username())
	}
	for _, params := range target.Query() {
		add(slices.DeleteFunc(params, secret.IsPlainWord)...)
	}

	for _, lines := range headers {
		add(lines...)
		words := strings.FieldsFunc(strings.Join(lines, " "), func(r rune) bool { return strings.ContainsRune(` =;,"`, r) })
		add(slices.DeleteFunc(words, secret.IsPlainWord)...)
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
	return textutil.SingleLine(masker.Text(text, secret.Edges{}))
}

// shorten marks a cut with an ellipsis, before which the masker recognizes the start of a value.
func shorten(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return string(trimPartialRuneEnd([]byte(text[:maxBytes]))) + "…"
}
