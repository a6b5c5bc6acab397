# Installs Runtime Enforcer, and then the policies of the directory policies/.

terraform {
  required_providers {
    helm = { source = "hashicorp/helm", version = "~> 3.1" }
  }
}

variable "clone" {
  description = "The clone of Runtime Enforcer in which you have built and pushed the images."
  type        = string
}

resource "helm_release" "runtime_enforcer" {
  name      = "runtime-enforcer"
  namespace = "runtime-enforcer"
  chart     = "${var.clone}/charts/runtime-enforcer"
  values    = [file("${var.clone}/images/dist/values.yaml")]
  set       = [{ name = "certificates.mode", value = "generated" }]
}

resource "helm_release" "policies" {
  name       = "runtime-enforcer-policies"
  namespace  = "runtime-enforcer"
  chart      = "${path.module}/policy-chart"
  depends_on = [helm_release.runtime_enforcer]

  # The files are values, so that the plan shows their changes, and Helm takes no "{{" in them for a template.
  values = [yamlencode({
    policies = [for name in fileset(path.module, "policies/**/*.yaml") : file("${path.module}/${name}")]
  })]
}
