# The GitHub workflow of the guide "Policies in CI".
name: policy
on:
  workflow_call:
    secrets:
      DOCKER_AUTH_CONFIG:
        required: false
jobs:
  policy:
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v7
      - name: Check the policy
        env:
          DOCKER_AUTH_CONFIG: ${{ secrets.DOCKER_AUTH_CONFIG }}
          IMAGE: ${{ vars.REGISTRY }}/shop:${{ github.sha }}
        run: kubectl runtime-enforcer check -f deployment.yaml -f policy.yaml --image "$IMAGE" --junit policy-report.xml
