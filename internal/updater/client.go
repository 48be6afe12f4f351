package updater

import (
	"bufio"
	"io"
	"os"
)

// Client is this process as the child of a updater.
type Client struct {
	// Path is the file that an update replaces.
	Path     string
	messages *os.File
}

// Connect returns nil when this process has no updater. Otherwise stop is called when it shall end, and
// gone when the updater has ended. Programs that it starts are to get neither the variable nor the files.
func Connect(stop, gone func()) *Client {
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
		gone()
	}()
	return &Client{Path: path, messages: os.NewFile(messageFD, "words")}
}

// Ready says that this version does what it should.
func (k *Client) Ready() { _, _ = io.WriteString(k.messages, "ready\n") }

// Update has the updater start the version in NextPath(Path), when this one has ended.
func (k *Client) Update() error {
	_, err := io.WriteString(k.messages, "update\n")
	return err
}

// Restart has the updater start this version again, when this process has ended.
func (k *Client) Restart() error {
	_, err := io.WriteString(k.messages, "restart\n")
	return err
}
