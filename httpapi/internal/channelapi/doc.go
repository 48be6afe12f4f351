// Package channelapi serves /v1/channels. channels.go has the routes, and test_message.go sends test
// messages.
package channelapi
