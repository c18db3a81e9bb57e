package selfmetrics

import "isthmus.dev/isthmus/federation/document"

// certifiedRoot returns the active root, or nil unless a corporate CA is to certify it.
func certifiedRoot(f *Facts) *document.Root {
	if f.Document == nil || !f.Document.CrossRequired {
		return nil
	}
	signer := f.Document.Order().Signer()
	root, _ := f.Document.Root(signer[:])
	return root
}

func corporateExpiry(f *Facts, emit emit) {
	if root := certifiedRoot(f); root != nil && len(root.Cross()) > 0 {
		at(root.Cross().FirstToExpire().NotAfter, emit)
	}
}

func corporateRenewal(f *Facts, emit emit) {
	switch root := certifiedRoot(f); {
	case root == nil:
	case len(root.Cross()) == 0:
		at(root.Certificate.NotBefore, emit)
	default:
		at(root.Cross().WarnAt(root.CrossSource != ""), emit)
	}
}
