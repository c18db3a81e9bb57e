// Package passphrase turns a passphrase into the age identities that open backups and recovery files.
package passphrase

import "filippo.io/age"

// Identities returns the identities to try in order. They refuse a file whose scrypt work factor exceeds maxWork.
//
// Releases up to 0.8.0 took a passphrase file's byte order mark for part of the passphrase, so the second identity has one.
func Identities(text string, maxWork int) ([]age.Identity, error) {
	var all []age.Identity
	for _, form := range []string{text, "\uFEFF" + text} {
		identity, err := age.NewScryptIdentity(form)
		if err != nil {
			return nil, err
		}
		identity.SetMaxWorkFactor(maxWork)
		all = append(all, identity)
	}
	return all, nil
}
