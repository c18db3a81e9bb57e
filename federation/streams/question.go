package streams

import (
	"context"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// An exporter asks what has become of its rules when somebody wants to know, and not before: it costs nothing while nobody
// does. Who subscribes answers with what is not in force as it was written.

// maxAcceptances of one answer, and how often a subscriber answers.
const (
	maxAcceptances                  = 4096
	answersPerSecond, answersAtOnce = 5, 20
)

// Answer is what a subscriber made of the rules of this cluster.
type Answer struct {
	Rules []rule.Acceptance
	// More: there are others that are not in force as they were written.
	More bool
	// Unused is set for a member that was not asked, because it uses no service of this cluster.
	Unused bool
}

// AskRules asks all clusters with a stream. It returns when all have answered or ctx ends; who has not answered is not in it.
func (p *Publisher) AskRules(ctx context.Context) map[mesh.ClusterName]Answer {
	ctx, cancel := context.WithCancel(ctx) // ends the watch
	defer cancel()
	p.mu.Lock()
	p.question++
	number := p.question
	p.wake()
	p.mu.Unlock()
	for range p.heard.Watch(ctx) {
		if out, all := p.answers(number); all {
			return out
		}
	}
	out, _ := p.answers(number)
	return out
}

// answers gives those to a question or to a later one, and whether these are all.
func (p *Publisher) answers(number uint64) (out map[mesh.ClusterName]Answer, all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	out = map[mesh.ClusterName]Answer{}
	for c, s := range p.streams {
		if s.answered >= number {
			out[c] = s.answer
		}
	}
	return out, len(out) == len(p.streams)
}

// sendQuestion sends a question that the subscriber has not been asked. It comes after the catalogue, so that the answer is
// about that one.
func (s *stream) sendQuestion() error {
	s.publisher.mu.Lock()
	number := s.publisher.question
	s.publisher.mu.Unlock()
	if number <= s.asked {
		return nil
	}
	s.asked = number
	return s.grpc.Send(&cataloguepb.SubscribeResponse{Kind: &cataloguepb.SubscribeResponse_Question{Question: &cataloguepb.Question{Number: number}}})
}

// answerFrom takes an answer.
func (s *stream) answerFrom(w *cataloguepb.Acceptances) {
	a := Answer{More: w.GetMore() || len(w.GetRules()) > maxAcceptances}
	for _, r := range w.GetRules()[:min(len(w.GetRules()), maxAcceptances)] {
		a.Rules = append(a.Rules, rule.Acceptance{
			Service: mesh.ServiceName{Namespace: trim(r.GetNamespace()), Name: trim(r.GetService())}, Object: trim(r.GetObject()),
			Accepted: r.GetInPart(), Reason: trim(r.GetReason()),
		})
	}
	s.publisher.mu.Lock()
	defer s.publisher.mu.Unlock()
	if w.GetQuestion() <= s.asked {
		s.answer, s.answered = a, w.GetQuestion()
	}
	s.publisher.heard.Ring()
}

// reply answers the exporter's question.
func (s *session) reply(q *cataloguepb.Question) error {
	if s.subscriber.config.Accepted == nil || !s.questions.Allow() {
		return nil
	}
	out := &cataloguepb.Acceptances{Question: q.GetNumber()}
	for _, a := range s.subscriber.config.Accepted(s.name) {
		if a.Accepted && a.Reason == "" {
			continue
		}
		if out.More = len(out.Rules) == maxAcceptances; out.More {
			break
		}
		out.Rules = append(out.Rules, &cataloguepb.Acceptance{
			Namespace: a.Service.Namespace, Service: a.Service.Name, Object: a.Object, InPart: a.Accepted, Reason: a.Reason,
		})
	}
	return s.stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Acceptances{Acceptances: out}})
}
