package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// SignatureScheme is a way of signing webhook requests.
//
// The scheme must come from the receiver's configuration, never from the request. Otherwise an
// attacker could bypass the timestamp check by replaying a Stripe request as a GitHub request. Both
// schemes use HMAC-SHA256, so a Stripe signature is also a valid GitHub signature for the body
// "TIMESTAMP.BODY".
type SignatureScheme string

// Signature schemes.
const (
	// GitHub signs only the body. See
	// https://docs.github.com/webhooks/using-webhooks/validating-webhook-deliveries.
	GitHub SignatureScheme = "github"
	// Stripe signs a timestamp and the body. See https://docs.stripe.com/webhooks#verify-manually.
	Stripe SignatureScheme = "stripe"
	// Standard signs a delivery ID, a timestamp and the body. See https://www.standardwebhooks.com.
	Standard SignatureScheme = "standard"
	// Svix is another name for Standard. Svix uses the header prefix "svix-" or "webhook-", depending
	// on the sender's account. See https://docs.svix.com/receiving/verifying-payloads/how-manual.
	Svix SignatureScheme = "svix"
)

// SignatureSchemes returns the names of all signature schemes.
func SignatureSchemes() []string {
	return []string{string(GitHub), string(Stripe), string(Standard), string(Svix)}
}

// maxClockSkew is the maximum difference between a signed timestamp and the receiver's clock.
const maxClockSkew = 5 * time.Minute

// Delivery identifies a webhook request.
type Delivery struct {
	// ID is the identifier that the sender assigned to the delivery, or "". Use it only for
	// display, because the signature may not cover it.
	ID string
	// DedupKey is used to detect duplicates: a request has the same key each time it is resent. It
	// is "" if the request has nothing from which to derive a key. For a signed request, the key
	// depends only on signed data.
	DedupKey string
}

// UnsignedDelivery returns the Delivery for a request that was authenticated with a token instead
// of a signature. The headers of such a request can be trusted, so both the ID and the DedupKey
// come from a header.
func UnsignedDelivery(h http.Header) Delivery {
	for _, name := range []string{"Webhook-Id", "Svix-Id", "X-GitHub-Delivery", "Idempotency-Key"} {
		if id := h.Get(name); id != "" {
			return newDelivery(id, []byte(id))
		}
	}
	return Delivery{}
}

func newDelivery(id string, identity []byte) Delivery {
	sum := sha256.Sum256(identity)
	return Delivery{ID: id, DedupKey: hex.EncodeToString(sum[:16])}
}

// Verify checks that the raw body of a request is signed with the secret. It ignores the headers of
// other schemes. The error's text is safe to return to the sender.
func (s SignatureScheme) Verify(secret []byte, h http.Header, body []byte, now time.Time) (Delivery, error) {
	switch s {
	case GitHub:
		return verifyGitHub(secret, h, body)
	case Stripe:
		return verifyStripe(secret, h, body, now)
	case Standard, Svix:
		return verifyStandardWebhooks(secret, h, body, now)
	}
	return Delivery{}, fmt.Errorf("unknown signature scheme %q", s)
}

func verifyGitHub(secret []byte, h http.Header, body []byte) (Delivery, error) {
	text, ok := strings.CutPrefix(h.Get("X-Hub-Signature-256"), "sha256=")
	if !ok {
		return Delivery{}, missingHeadersError("X-Hub-Signature-256")
	}
	signature, err := hex.DecodeString(text)
	if err != nil || !hmac.Equal(signature, sign(secret, "", body)) {
		return Delivery{}, signatureMismatchError("X-Hub-Signature-256")
	}

	// Derive the dedup key from the body, because GitHub's signature does not cover the delivery ID.
	return newDelivery(h.Get("X-GitHub-Delivery"), body), nil
}

// verifyStripe checks a header of the form t=TIME,v1=HEX,v1=HEX. There are several v1 values while
// the sender rotates its secret. Other versions, such as v0, are ignored.
func verifyStripe(secret []byte, h http.Header, body []byte, now time.Time) (Delivery, error) {
	var timestamp string
	var signatures []string
	for field := range strings.SplitSeq(h.Get("Stripe-Signature"), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		switch name {
		case "t":
			timestamp = value
		case "v1":
			signatures = append(signatures, value)
		}
	}

	if len(signatures) == 0 {
		return Delivery{}, missingHeadersError("Stripe-Signature")
	}
	if err := checkTimestamp("the timestamp in Stripe-Signature", timestamp, now); err != nil {
		return Delivery{}, err
	}

	// Unlike Svix, Stripe uses the whole secret as the key, including its "whsec_" prefix.
	if !anySignatureMatches(signatures, hex.DecodeString, sign(secret, timestamp+".", body)) {
		return Delivery{}, signatureMismatchError("Stripe-Signature")
	}

	// Derive the dedup key from the event ID in the body. When Stripe retries a request, the
	// timestamp and signature change, but the event ID does not.
	var event struct {
		ID string `json:"id"`
	}
	if json.Unmarshal(textfile.Decode(body), &event) == nil && event.ID != "" {
		return newDelivery(event.ID, []byte(event.ID)), nil
	}
	return newDelivery("", body), nil
}

// verifyStandardWebhooks checks a header of the form "v1,BASE64 v1,BASE64", in which any one signature must
// match. The signature covers the delivery ID, the timestamp and the body.
func verifyStandardWebhooks(secret []byte, h http.Header, body []byte, now time.Time) (Delivery, error) {
	prefix := "webhook-"
	if h.Get("svix-signature") != "" {
		prefix = "svix-"
	}

	var signatures []string
	for field := range strings.FieldsSeq(h.Get(prefix + "signature")) {
		if text, ok := strings.CutPrefix(field, "v1,"); ok {
			signatures = append(signatures, text)
		}
	}

	id, timestamp := h.Get(prefix+"id"), h.Get(prefix+"timestamp")
	if len(signatures) == 0 || id == "" {
		return Delivery{}, missingHeadersError(prefix + "id, " + prefix + "timestamp and " + prefix + "signature")
	}
	if err := checkTimestamp(prefix+"timestamp", timestamp, now); err != nil {
		return Delivery{}, err
	}

	// A secret of the form whsec_BASE64 encodes the key. Any other secret is itself the key.
	if text, ok := strings.CutPrefix(string(secret), "whsec_"); ok {
		if key, err := base64.StdEncoding.DecodeString(text); err == nil && len(key) > 0 {
			secret = key
		}
	}
	want := sign(secret, id+"."+timestamp+".", body)
	if !anySignatureMatches(signatures, base64.StdEncoding.DecodeString, want) {
		return Delivery{}, signatureMismatchError(prefix + "signature")
	}
	return newDelivery(id, []byte(id)), nil
}

// checkTimestamp returns an error unless text is a Unix time within maxClockSkew of now.
func checkTimestamp(description, text string, now time.Time) error {
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return fmt.Errorf("%s must be a number of seconds since the Unix epoch", description)
	}
	if now.Sub(time.Unix(seconds, 0)).Abs() > maxClockSkew {
		return fmt.Errorf("%s differs from the server's clock by more than five minutes", description)
	}
	return nil
}

// anySignatureMatches decodes each signature and reports whether any of them equals the expected signature.
// Each comparison takes constant time.
func anySignatureMatches(signatures []string, decode func(string) ([]byte, error), want []byte) bool {
	for _, text := range signatures {
		if signature, err := decode(text); err == nil && hmac.Equal(signature, want) {
			return true
		}
	}
	return false
}

// sign returns the HMAC-SHA256 of prefix followed by body.
func sign(secret []byte, prefix string, body []byte) []byte {
	mac := hmac.New(sha256.New, secret)
	_, _ = mac.Write([]byte(prefix))
	_, _ = mac.Write(body)
	return mac.Sum(nil)
}

func missingHeadersError(headers string) error {
	return fmt.Errorf("the request needs a signature in %s; if the sender uses another scheme, change the trigger's webhook.signature field", headers)
}

func signatureMismatchError(header string) error {
	return errors.New(header + " does not match the body and secret")
}

// MinKeyBytes is the length of the shortest key that Standard Webhooks allows.
const MinKeyBytes = 24

// ParseKey decodes a Standard Webhooks key, whose "whsec_" prefix is optional.
func ParseKey(text string) (key []byte, ok bool) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, "whsec_"))
	return key, err == nil && len(key) >= MinKeyBytes
}

// Sign returns the webhook-signature header of a Standard Webhooks request, with one signature per key.
func Sign(id, timestamp string, body []byte, keys ...[]byte) string {
	signatures := sliceutil.Map(keys, func(key []byte) string {
		return "v1," + base64.StdEncoding.EncodeToString(sign(key, id+"."+timestamp+".", body))
	})
	return strings.Join(signatures, " ")
}
