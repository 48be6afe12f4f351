package api

import "github.com/orrery-io/orrery/api/job"

// ChannelList is the response to GET /v1/channels.
type ChannelList struct {
	Channels []*job.Channel `json:"channels" doc:"All of the namespace's channels, sorted by name."`
}

// ChannelTest is the response to POST /v1/channels/{name}/test.
type ChannelTest struct {
	Delivered bool   `json:"delivered" doc:"Whether the destination accepted the test message."`
	Error     string `json:"error,omitempty" doc:"Why the message was not delivered. Credentials are masked."`
}
