name: Bug report
description: Report that Runtime Enforcer or its manual does not work as described. Do not report a vulnerability here.
body:
  - type: markdown
    attributes:
      # GitHub resolves the link from the address of the form, which is OWNER/REPOSITORY/issues/new.
      value: >
        **Do not report a vulnerability here, because everybody can read an issue.** If you have found a way
        to bypass a policy, or another vulnerability, report it privately as
        [SECURITY.md](../blob/main/SECURITY.md) describes.
  - type: markdown
    attributes:
      value: >
        **Remove secrets from everything that you paste.** If a policy records the arguments of programs,
        violations and logs can contain passwords and tokens, because redaction does not recognize all of
        them. The shell commands that a policy allows can contain secrets too.
  - type: textarea
    id: problem
    attributes:
      label: What happened
      description: Say what you did, what you expected, and what happened instead. If a policy is involved, add its rules.
    validations:
      required: true
  - type: textarea
    id: version
    attributes:
      label: Versions
      description: Paste the output of `kubectl runtime-enforcer version`. If you cannot run the command, say why, and name the release.
      render: text
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Output of doctor
      description: Paste the output of `kubectl runtime-enforcer doctor -o wide`. Leave this empty if the problem involves no cluster.
      render: text
