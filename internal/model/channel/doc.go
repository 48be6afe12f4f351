// Package channel validates notification channels and parses their addresses, in validate.go. It is
// separate from package model, which the state machine uses and which therefore cannot import net.
package channel
