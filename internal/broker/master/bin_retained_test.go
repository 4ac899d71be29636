package master

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/internal/broker"
)

func TestDeletedTopicLeavesItsRetainedMessageInTheBin(t *testing.T) {
	for name, remove := range map[string]func(*rig) error{
		"operator": func(r *rig) error { return r.b.DeleteTopic(r.t.Context(), "A") },
		"client": func(r *rig) error {
			return wait(r.t, func(done func(error)) { r.connect("").c.Delete(topicNamed("A"), done) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withBin)
			r.connect("").sendRetained("A,B", "1", 0)
			r.must(remove(r))
			r.wantRetained(map[string]string{"B": "1"})
			r.failover()
			r.wantRetained(map[string]string{"B": "1"})
			bin := r.b.InBin()
			if len(bin) != 1 || bin[0].Destination != topicNamed("A") || bin[0].Messages != 1 {
				t.Fatalf("the bin has %+v", bin)
			}

			r.connect("").sendRetained("A", "2", 0)
			wantKind(t, errorOf(r.b.RestoreFromBin(t.Context(), bin[0].ID)), broker.KindInUse)
			r.connect("").sendRetained("A,B", "", 0)
			r.quiet()
			if got, err := r.b.RestoreFromBin(t.Context(), bin[0].ID); got != (Change{Done: 1}) || err != nil {
				t.Fatalf("restored %+v, %v", got, err)
			}
			r.wantRetained(map[string]string{"A": "1"})
			r.failover()
			r.wantRetained(map[string]string{"A": "1"})
			if bin := r.b.InBin(); len(bin) != 0 {
				t.Errorf("the bin still has %+v", bin)
			}
		})
	}
}

func TestDryRunKeepsTheRetainedMessage(t *testing.T) {
	r := newRig(t, nil) // without a bin
	r.connect("").sendRetained("A", "1", 0)
	review := Review{DryRun: true}
	if err := r.b.DeleteTopic(WithReview(t.Context(), &review), "A"); !errors.Is(err, ErrDryRun) || review.Expected.Done != 1 || !review.Permanent {
		t.Errorf("the dry run gives %+v, %v", &review, err)
	}
	r.wantRetained(map[string]string{"A": "1"})
	r.must(r.b.DeleteTopic(t.Context(), "A"))
	r.wantRetained(map[string]string{})
	wantKind(t, r.b.DeleteTopic(t.Context(), "A"), broker.KindInvalidDestination)
}
