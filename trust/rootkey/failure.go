package rootkey

import "crypto"

// LastFailure returns the error of key's most recent request, if it failed. It makes no request.
func LastFailure(key crypto.Signer) error {
	k, ok := key.(*Key)
	if !ok {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.failure
}
