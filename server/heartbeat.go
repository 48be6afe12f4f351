package server

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/orrery-io/orrery/server/internal/notify"
)

// addHeartbeatService makes the leader send heartbeats to an external monitor, if one is configured.
func (s *Server) addHeartbeatService() error {
	if s.cfg.HeartbeatURLFile == "" || s.cfg.HeartbeatEvery < 0 {
		return nil
	}

	heartbeat := &notify.Heartbeat{
		Sender:   s.notifySender,
		URLFile:  s.cfg.HeartbeatURLFile,
		Interval: cmp.Or(s.cfg.HeartbeatEvery, time.Minute),
		Check:    s.checkCanRecordAlerts,
		Log:      s.log,
	}
	if err := heartbeat.Validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}

	service := s.afterResumeIfRebuilt(leader.Service{Name: "heartbeat", Lead: heartbeat.Lead})
	s.leaderServiceList = append(s.leaderServiceList, service)
	return nil
}

// checkCanRecordAlerts commits an update that matches no alert. The update changes nothing, but it needs
// everything that a real one does: a quorum, a writable log and a state machine that applies entries.
func (s *Server) checkCanRecordAlerts(ctx context.Context, term uint64) error {
	if _, err := s.proposeBackground(ctx, command.Item{Command: &command.AdvanceAlert{}}); err != nil {
		return err
	}
	return s.confirmLeadership(ctx, term)
}
