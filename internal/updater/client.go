package updater

import (
	"bufio"
	"io"
	"os"
)

// Client is this process as the child of a updater.
type Client struct {
	// Path is the file that an update replaces.
	Path        string
	messagePipe *os.File
}

// Connect returns nil when this process has no updater. Otherwise stop is called when it shall end, and
// gone when the updater has ended. Programs that it starts are to get neither the variable nor the files.
func Connect(stop, onUpdaterExit func()) *Client {
	path := os.Getenv(childEnvVar)
	if path == "" {
		return nil
	}
	_ = os.Unsetenv(childEnvVar)
	closeOnExec(stopFD)
	closeOnExec(messageFD)
	go func() {
		for lines := bufio.NewScanner(os.NewFile(stopFD, "stop")); lines.Scan(); {
			stop()
		}
		onUpdaterExit()
	}()
	return &Client{Path: path, messagePipe: os.NewFile(messageFD, "words")}
}

// ReportReady says that this version does what it should.
func (c *Client) ReportReady() { _, _ = io.WriteString(c.messagePipe, "ready\n") }

// RequestUpdate has the updater start the version in NextVersionPath(Path), when this one has ended.
func (c *Client) RequestUpdate() error {
	_, err := io.WriteString(c.messagePipe, "update\n")
	return err
}

// RequestRestart has the updater start this version again, when this process has ended.
func (c *Client) RequestRestart() error {
	_, err := io.WriteString(c.messagePipe, "restart\n")
	return err
}
