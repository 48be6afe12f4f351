package retention

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (s *sizeTest) createSchedule(name string, retention job.Duration) {
	template := model.Template{Spec: model.Spec{Type: "t", Queue: job.DefaultQueue, MaxAttempts: 1, Retention: retention}}
	s.MustApply(&command.SetSchedule{Name: name, Spec: model.ScheduleSpec{Expressions: []string{"@weekly"}, Timezone: "UTC", Template: template}})
}

func (s *sizeTest) runSchedule(name string, times, logLines int) (ids []job.ID) {
	for range times {
		ids = append(ids, s.finish(s.MustApply(&command.TriggerSchedule{Schedule: name})[0].Job, job.Completed, logLines))
	}
	return ids
}

func TestRecentJobsOfScheduleOutliveRetention(t *testing.T) {
	for _, logLines := range []int{1, 20} {
		runSizeTest(t, func(_ *testing.T, s *sizeTest) {
			s.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "retention_completed", Value: int64(job.Minute)}}})
			s.createSchedule("weekly", 0)
			s.createSchedule("private", job.Minute)
			ids, private := s.runSchedule("weekly", 70, logLines), s.runSchedule("private", 1, logLines)
			time.Sleep(5 * time.Minute)
			s.expect("deleted", private...)
			s.expect("deleted", ids[:60]...)
			s.expect("whole", ids[60:]...)

			s.runSchedule("weekly", 1, logLines)
			time.Sleep(5 * time.Minute)
			s.expect("deleted", ids[60])
			s.expect("whole", ids[61:]...)

			s.MustApply(&command.DeleteSchedule{Name: "weekly"})
			s.createSchedule("weekly", 0)
			time.Sleep(2 * time.Minute)
			s.expect("deleted", ids...)
		})
	}
}

func TestSizeLimitEvictsRecentJobsOfScheduleLast(t *testing.T) {
	runSizeTest(t, func(_ *testing.T, s *sizeTest) {
		s.createSchedule("weekly", 0)
		recent := s.runSchedule("weekly", 10, 50)
		var newer []job.ID
		for range 80 {
			newer = append(newer, s.finish(s.submit(model.Spec{}), job.Completed, 50))
		}
		time.Sleep(6 * time.Minute)
		used, _ := s.service.SizeStatus()
		s.setLimit(used * 2 / 3)
		time.Sleep(time.Minute)
		s.expect("deleted", newer[0])
		s.expect("whole", recent...)

		s.setLimit(1)
		time.Sleep(time.Minute)
		s.expect("deleted", recent...)
	})
}
