package updater

import (
	"bufio"
	"io"
	"os"
)

// Client is the connection from a child process to its updater.
type Client struct {
	// ExecutablePath is the file that an update replaces.
	ExecutablePath string
	messagePipe    *os.File
}

// Connect connects this process to its updater. It returns nil if the process was not started by an
// updater.
//
// The stop callback is called when the updater asks this process to exit. onUpdaterExit is called
// when the updater itself has exited. Both run on a background goroutine.
//
// Children of this process do not inherit the updater's environment variable or pipes.
func Connect(stop, onUpdaterExit func()) *Client {
	path := os.Getenv(executablePathEnvVar)
	if path == "" {
		return nil
	}

	_ = os.Unsetenv(executablePathEnvVar)
	closeOnExec(stopPipeFD)
	closeOnExec(messagePipeFD)

	go func() {
		for lines := bufio.NewScanner(os.NewFile(stopPipeFD, "stop")); lines.Scan(); {
			stop()
		}
		onUpdaterExit()
	}()
	return &Client{ExecutablePath: path, messagePipe: os.NewFile(messagePipeFD, "words")}
}

// ReportReady notifies the updater that this version has started successfully.
func (c *Client) ReportReady() { _, _ = io.WriteString(c.messagePipe, "ready\n") }

// RequestUpdate asks the updater to stop this process and start the version at
// NextVersionPath(ExecutablePath).
func (c *Client) RequestUpdate() error {
	_, err := io.WriteString(c.messagePipe, "update\n")
	return err
}

// RequestRestart asks the updater to start this version again after this process exits.
func (c *Client) RequestRestart() error {
	_, err := io.WriteString(c.messagePipe, "restart\n")
	return err
}
