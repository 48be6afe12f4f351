// Package logrepeat keeps recurring events, such as failed connection attempts, from flooding the log.
package logrepeat
