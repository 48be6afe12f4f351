package api

import "github.com/orrery-io/orrery/api/job"

// ChannelList is the response to GET /v1/channels.
type ChannelList struct {
	// All of the namespace's channels, sorted by name.
	Channels []*job.Channel `json:"channels"`
}

// ChannelTest is the response to POST /v1/channels/{name}/test.
type ChannelTest struct {
	// Delivered reports whether the destination accepted the test message.
	Delivered bool `json:"delivered"`
	// Error is why the message was not delivered. Credentials are masked.
	Error string `json:"error,omitempty"`
}
