package mesh

// TargetPortAt returns the port at which a workload that the service selects serves service port p; 0 if it does not. In Kubernetes
// a numeric targetPort always applies, even if a container port has the name of p. For other services, and for a WorkloadEntry as in Istio,
// see [Workload.TargetPort].
func (s *Service) TargetPortAt(w *Workload, p Port) uint32 {
	if s.Listed && !w.Machine && p.TargetName == "" {
		return p.TargetPort
	}
	return w.TargetPort(p)
}
