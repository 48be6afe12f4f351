package submission

import (
	"net/http"
	"strings"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// DecodeRequest decodes a request body and applies the Idempotency-Key header. The
// result shares no memory with body.
func DecodeRequest(r *http.Request, body []byte) (*Submission, error) {
	if err := rest.CheckJSON("the body", body); err != nil {
		return nil, err
	}
	s, err := Decode(rest.FieldPath{}, body)
	if err != nil {
		return nil, err
	}
	if err := s.applyHeaders(r); err != nil {
		return nil, err
	}
	return s, nil
}

// applyHeaders copies the Idempotency-Key header into the submission.
func (s *Submission) applyHeaders(r *http.Request) error {
	keys := r.Header.Values("Idempotency-Key")
	if len(keys) == 0 {
		return nil
	}

	// Accept the key with or without quotes. The IETF draft requires them, but most clients
	// omit them.
	key := strings.TrimSpace(keys[0])
	if n := len(key); n >= 2 && key[0] == '"' && key[n-1] == '"' {
		key = key[1 : n-1]
	}

	switch {
	case len(keys) > 1 || key == "":
		return rest.InvalidHeader("Idempotency-Key", "must appear once and must not be empty")
	case s.Spec.IdempotencyKey != "" && s.Spec.IdempotencyKey != key:
		return rest.InvalidField("idempotency_key_mismatch", "/idempotency_key",
			"differs from the Idempotency-Key header; set only one of them, or use the same value")
	}
	s.Spec.IdempotencyKey = key
	return nil
}
