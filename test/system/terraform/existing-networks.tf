# The networks that a user of the `existing-network` example would already have.

provider "aws" {
  region = "us-east-1"
}

locals {
  regions = {
    us-east-1 = { number = 1, zones = ["use1-az1", "use1-az2"] }
    us-west-2 = { number = 2, zones = ["usw2-az1", "usw2-az2"] }
    eu-west-1 = { number = 3, zones = ["euw1-az1", "euw1-az2"] }
  }
}

resource "aws_vpc" "this" {
  for_each = local.regions

  region     = each.key
  cidr_block = "10.${each.value.number}.0.0/16"
}

resource "aws_subnet" "this" {
  for_each = transpose({ for name, region in local.regions : name => region.zones })

  region               = each.value[0]
  vpc_id               = aws_vpc.this[each.value[0]].id
  availability_zone_id = each.key
  cidr_block           = cidrsubnet(aws_vpc.this[each.value[0]].cidr_block, 8, substr(each.key, -1, 1))
}

output "networks" {
  value = {
    for name, region in local.regions : name => {
      number     = region.number
      vpc_id     = aws_vpc.this[name].id
      cidr       = aws_vpc.this[name].cidr_block
      subnet_ids = { for zone in region.zones : zone => aws_subnet.this[zone].id }
    }
  }
}
