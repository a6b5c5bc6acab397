/**
 * Whether two references name the same image, allowing for the default registry and tag that a container runtime adds.
 * If `wanted` has a digest, the digests are compared instead of the tags.
 */
export function isSameImage(wanted: string, reported: string): boolean {
  const [one, other] = [parseReference(wanted), parseReference(reported)];
  if (one.repository !== other.repository) return false;
  return one.digest === undefined ? one.tag === other.tag : one.digest === other.digest;
}

/**
 * Whether the image `reported` matches `wanted`. If `wanted` has no tag or digest, as in `nginx`, every version
 * matches.
 */
export function isOfImage(wanted: string, reported: string): boolean {
  const isRepository = !/[:@][^/]*$/.test(wanted);
  return isRepository ? repositoryOf(wanted) === repositoryOf(reported) : isSameImage(wanted, reported);
}

/**
 * Whether the name that a container runtime reports can stand for the image in a pod's spec. The name must have the
 * same repository, and must not have another tag. A node can hold one image under several tags, and CRI-O then reports
 * any of them.
 */
export function isNameAsWritten(written: string, reported: string): boolean {
  const [one, other] = [parseReference(written), parseReference(reported)];
  return one.repository === other.repository && (other.tag === undefined || other.tag === one.tag);
}

/**
 * Returns an image's name without tag and digest. Docker Hub's `docker.io/` and `library/` are removed too, because
 * runtimes differ in whether they report them. So `docker.io/library/nginx:1.27` becomes `nginx`.
 */
export function repositoryOf(image: string): string {
  return parseReference(image).repository;
}

function parseReference(text: string) {
  const [name = '', digest] = text.split('@');
  const colon = name.lastIndexOf(':');
  const hasTag = colon > name.lastIndexOf('/');
  const repository = (hasTag ? name.slice(0, colon) : name).replace(
    /^(?:(?:index\.)?docker\.io\/)?(?:library\/)?/,
    '',
  );
  const impliedTag = digest === undefined ? 'latest' : undefined;
  return { repository, digest, tag: hasTag ? name.slice(colon + 1) : impliedTag };
}
