package retryafter

import (
	"net/http"
	"strconv"
	"time"
)

// Parse returns the delay that h requests, as a number of seconds or an HTTP date. The delay is zero
// for a date in the past. If the header is missing or invalid, Parse returns zero and false.
func Parse(h http.Header) (time.Duration, bool) {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second, true
	}
	at, err := http.ParseTime(text)
	return max(time.Until(at), 0), err == nil
}
