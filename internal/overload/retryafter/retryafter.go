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

	date, err := http.ParseTime(text)
	if err != nil {
		return 0, false
	}
	return max(time.Until(date), 0), true
}
