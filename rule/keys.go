package rule

// UnusableKeys is a JSON Web Key Set that verifies no token; Envoy rejects an empty set. Its key is a point of P-256 that was found
// by hashing, so its private key is unknown.
const UnusableKeys = `{"keys":[{"kty":"EC","crv":"P-256","x":"xSit12ovZl98ILcB29c93fgUhN1srP9sSi3_SkngFy4","y":"46JSiKwY87kMyXx3bggE3dpCz1-ZWB_vkm6MIOFGCbo"}]}`
